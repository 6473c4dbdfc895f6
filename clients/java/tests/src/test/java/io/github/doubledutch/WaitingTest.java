package io.github.doubledutch;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.github.doubledutch.wire.JsonObject;
import java.io.IOException;
import java.io.InputStream;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.security.GeneralSecurityException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLEngine;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.TestFactory;

/** How long a call takes when a server is not there, or is no use. */
class WaitingTest {
	/** For a slow machine. */
	private static final double SLOW = 5;
	private static final Pattern KEY = Pattern.compile("\"key\":\\s*\"(\\w+)\"");

	private final List<ServerSocket> servers = new ArrayList<>();

	/** Java reads its certificates and prepares its ciphers at the first handshake, which takes long on a busy machine. */
	@BeforeAll
	static void prepareTls() throws GeneralSecurityException, IOException {
		SSLEngine engine = SSLContext.getDefault().createSSLEngine();
		engine.setUseClientMode(true);
		engine.wrap(ByteBuffer.allocate(0), ByteBuffer.allocate(engine.getSession().getPacketBufferSize()));
	}

	@AfterEach
	void close() throws IOException {
		for (ServerSocket server : servers) server.close();
	}

	/** Begins a server that gives everybody the same answer, or none. */
	private String serve(String response) throws IOException {
		ServerSocket server = new ServerSocket(0, 50, InetAddress.getLoopbackAddress());
		servers.add(server);
		Background.run(() -> {
			while (true) {
				try {
					Socket socket = server.accept();
					Background.run(() -> response(socket, response));
				} catch (IOException e) {
					return; // the end of the test
				}
			}
		});
		return "127.0.0.1:" + server.getLocalPort();
	}

	private static void response(Socket socket, String response) {
		try (socket) {
			InputStream in = socket.getInputStream();
			StringBuilder heard = new StringBuilder();
			byte[] piece = new byte[8192];
			for (int n = in.read(piece); n >= 0; n = in.read(piece)) {
				heard.append(new String(piece, 0, n, StandardCharsets.ISO_8859_1));
				boolean isWhole = heard.charAt(0) == 0x16 || heard.toString().startsWith("GET") && heard.indexOf("\r\n\r\n") > 0 || heard.toString().endsWith("}");
				if (response.isEmpty() || !isWhole) continue;
				Matcher key = KEY.matcher(heard);
				socket.getOutputStream().write(response.replace("{key}", key.find() ? key.group(1) : "").getBytes(StandardCharsets.UTF_8));
				return;
			}
		} catch (IOException e) {
			// the client has gone
		}
	}

	private static String outcome(DoubleDutch dd, Duration wait, StringBuilder said) {
		try {
			return dd.tryLock("x", wait).isPresent() ? "granted" : "held";
		} catch (DoubleDutchException e) {
			said.append(e.getMessage());
			if (e instanceof RefusedException) return "refused";
			return e instanceof UnknownOutcomeException ? "unknown" : e instanceof UnavailableException ? "unavailable" : e.toString();
		}
	}

	@TestFactory
	Stream<DynamicTest> table() {
		JsonObject table = Cases.table("waiting.json");
		Map<String, Object> answers = table.object("answers").all();
		return table.objects("cases").stream().map(one -> DynamicTest.dynamicTest(one.all().toString(), () -> {
			List<String> hosts = new ArrayList<>();
			List<String> urls = new ArrayList<>();
			for (Object name : one.list("servers")) {
				String kind = name.toString().replace("https+", "");
				hosts.add(kind.equals("closed") ? "127.0.0.1:" + (hosts.size() + 1) : serve((String) answers.getOrDefault(kind, "")));
				urls.add((kind.equals(name) ? "http://" : "https://") + hosts.get(hosts.size() - 1));
			}
			DoubleDutch.Builder builder = DoubleDutch.builder(urls.toArray(String[]::new)).environment(Map.of());
			if (one.has("client")) builder.tryTimeout(Duration.ofSeconds(one.integer("client")));
			StringBuilder said = new StringBuilder();
			long began = System.nanoTime();
			assertEquals(one.text("want"), outcome(builder.build(), Duration.ofSeconds(one.integer("wait")), said), said.toString());
			double took = (System.nanoTime() - began) / 1e9;
			for (Object text : one.list("says")) assertTrue(said.toString().contains(text.toString().replace("{1}", hosts.get(0))), said.toString());
			assertTrue(took <= one.number("within") + SLOW, "it took " + took + " s");
		}));
	}
}
