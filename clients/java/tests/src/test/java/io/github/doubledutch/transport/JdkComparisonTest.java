package io.github.doubledutch.transport;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertEquals;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.net.http.HttpResponse.BodyHandlers;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Locale;
import java.util.Random;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;

/**
 * Reads generated responses with {@link ResponseReader} and with the JDK's client, which must agree. The
 * responses have the variety that proxies produce, and none has an ambiguous end.
 */
class JdkComparisonTest {
	private static final int RESPONSES = 300;

	private final Random random = new Random(9112);

	/** What the client uses of a response. The standard lets a fold become any number of spaces. */
	private record Parsed(int status, String type, String retryAfter, String body) {
		Parsed {
			type = type.replaceAll("\\s+", " ").strip();
			retryAfter = retryAfter.strip();
		}
	}

	@Test
	void bothParsersAgree() throws IOException {
		try (ServerSocket listener = new ServerSocket(0, 1, InetAddress.ofLiteral("127.0.0.1"));
				HttpClient jdk = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).proxy(HttpClient.Builder.NO_PROXY).build()) {
			for (int i = 0; i < RESPONSES; i++) {
				String response = generate();
				byte[] bytes = response.getBytes(ISO_8859_1);

				Parsed want = assertDoesNotThrow(() -> parseWithJdk(jdk, listener, bytes), response);
				assertEquals(want, assertDoesNotThrow(() -> parse(bytes), response), response);
			}
		}
	}

	private static Parsed parseWithJdk(HttpClient jdk, ServerSocket listener, byte[] bytes) throws IOException {
		URI uri = URI.create("http://127.0.0.1:" + listener.getLocalPort());
		CompletableFuture<HttpResponse<String>> sending =
				jdk.sendAsync(HttpRequest.newBuilder(uri).timeout(Duration.ofMinutes(1)).build(), BodyHandlers.ofString(UTF_8));

		try (Socket connection = listener.accept()) {
			BufferedReader request = new BufferedReader(new InputStreamReader(connection.getInputStream(), ISO_8859_1));
			while (!request.readLine().isEmpty()) continue;
			connection.getOutputStream().write(bytes);
		}

		HttpResponse<String> response = sending.join();
		return new Parsed(response.statusCode(), response.headers().firstValue("content-type").orElse(""),
				response.headers().firstValue("retry-after").orElse(""), response.body());
	}

	/** Passes the bytes to the reader in random pieces. */
	private Parsed parse(byte[] bytes) throws IOException, InterruptedException {
		ByteBuffer rest = ByteBuffer.wrap(bytes);
		ResponseReader reader = new ResponseReader(to -> {
			int count = Math.min(rest.remaining(), 1 + random.nextInt(to.remaining()));
			for (int i = 0; i < count; i++) to.put(rest.get());
			return count > 0;
		}, ByteBuffer.allocate(64));

		int status = reader.readHead();
		return new Parsed(status, reader.header("content-type"), reader.header("retry-after"), reader.readBody());
	}

	/** Returns a response with one character for each byte. */
	private String generate() {
		String body = new String(pick("", "{}", "{\"owner\":\"Zoë\"}\n", "0\r\n\r\nHTTP/1.1 200 OK\r\n", "x".repeat(5000))
				.getBytes(UTF_8), ISO_8859_1);

		// The JDK's client would otherwise race with the end of a connection that it wants to reuse.
		List<String> headers = new ArrayList<>(List.of("Connection: close"));
		if (random.nextBoolean()) headers.add(header("Content-Type", "application/json;" + space() + "charset=utf-8"));
		if (random.nextBoolean()) headers.add(header("Retry-After", "2"));
		for (int i = random.nextInt(4); i > 0; i--) headers.add(unusedHeader());

		switch (pick("length", "chunks", "close")) {
			case "length" -> headers.add(header("Content-Length", pick("", "00") + body.length()));
			case "chunks" -> {
				headers.add(header("Transfer-Encoding", pick("chunked", "Chunked")));
				body = chunked(body);
			}
			default -> {}
		}
		Collections.shuffle(headers, random);

		String interim = pick("", "", "HTTP/1.1 100 Continue\r\n\r\n", "HTTP/1.1 103 Early Hints\r\n" + unusedHeader() + "\r\n\r\n");
		String statusLine = "HTTP/1.1 " + pick("200", "202", "404", "409", "503") + pick(" OK", " ", "", " Très  bien");
		String head = statusLine + "\r\n" + String.join("\r\n", headers) + "\r\n\r\n";
		return interim + (random.nextInt(8) == 0 ? head.replace("\r\n", "\n") : head) + body;
	}

	private String unusedHeader() {
		String name = pick("Content-Security-Policy", "Set-Cookie", "X_Odd.Name~", "Content-Length-Hint");
		return header(name, pick("", "a=b", "café", "default-src 'self';" + space() + "Content-Length: 1"));
	}

	private String header(String name, String value) {
		String spelling = pick(name, name.toLowerCase(Locale.ROOT), name.toUpperCase(Locale.ROOT));
		String before = value.isEmpty() ? "" : pick("", " ", space());
		return spelling + ":" + before + value + pick("", "", " ", "\t");
	}

	/** Returns white space, which may continue the header in the next line. */
	private String space() {
		return pick(" ", "\t", "\r\n ", "\r\n\t", " \r\n    ");
	}

	private String chunked(String body) {
		StringBuilder chunks = new StringBuilder();
		for (int start = 0; start < body.length();) {
			int size = 1 + random.nextInt(body.length() - start);
			chunks.append(pick("%x", "%X", "%04x").formatted(size)).append(pick("", "", ";a=b")).append("\r\n");
			chunks.append(body, start, start + size).append("\r\n");
			start += size;
		}
		return chunks + "0\r\n\r\n";
	}

	private String pick(String... choices) {
		return choices[random.nextInt(choices.length)];
	}
}
