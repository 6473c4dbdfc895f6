package io.github.doubledutch;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.time.Duration;
import java.util.Base64;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** A proxy address with a user name and a password. The test plays the proxy. */
class ProxyLoginTest {
	private static final String LOGIN = "Proxy-Authorization: Basic " + Base64.getEncoder().encodeToString("bob:s3cret@+é$".getBytes(UTF_8));

	private final ServerSocket listener = new ServerSocket(0, 10, InetAddress.getByName("127.0.0.1"));
	private final String proxy = "http://bob:s3cret%40+%C3%A9%24@127.0.0.1:" + listener.getLocalPort();
	/** Loopback addresses bypass the proxy. This one does not, but still means this machine. */
	private final String server = "0.0.0.0:" + listener.getLocalPort();

	ProxyLoginTest() throws IOException {
		listener.setSoTimeout(60_000);
	}

	@AfterEach
	void close() throws IOException {
		listener.close();
	}

	/** Responds to one request with 407, and returns its request line and headers. */
	private List<String> rejectRequest() throws IOException {
		try (Socket connection = listener.accept()) {
			List<String> head = new BufferedReader(new InputStreamReader(connection.getInputStream(), UTF_8)).lines()
					.takeWhile(line -> !line.isEmpty()).toList();
			connection.getOutputStream().write("HTTP/1.1 407 Login\r\nProxy-Authenticate: Basic realm=\"p\"\r\nContent-Length: 0\r\n\r\n".getBytes(UTF_8));
			return head;
		}
	}

	private static DoubleDutch connect(String url, Map<String, String> variables) {
		return DoubleDutch.builder(url).environment(variables).tryTimeout(Duration.ofMinutes(1)).build();
	}

	private static CompletableFuture<LockState> show(DoubleDutch dd) {
		return CompletableFuture.supplyAsync(() -> dd.show("a"), Background::run).whenComplete((state, error) -> dd.close());
	}

	@Test
	void passwordIsSentToTheProxy() throws Exception {
		show(connect("http://" + server, Map.of("HTTP_PROXY", proxy)));
		List<String> head = rejectRequest();
		assertEquals("GET http://" + server + "/v1/locks/a HTTP/1.1", head.getFirst());
		assertTrue(head.contains(LOGIN), head.toString());
	}

	@Test
	void passwordIsNotSentToAServerThatBypassesTheProxy() throws Exception {
		show(connect("http://127.0.0.1:" + listener.getLocalPort(), Map.of("HTTP_PROXY", proxy)));
		assertFalse(rejectRequest().contains(LOGIN));
	}

	@ParameterizedTest
	@ValueSource(booleans = {false, true})
	void passwordIsSentForATunnelAndKeptOutOfTheError(boolean isLongPoll) throws Exception {
		DoubleDutch dd = connect("https://" + server, Map.of("HTTPS_PROXY", proxy));
		CompletableFuture<?> result = isLongPoll ? dd.withLockAsync("a", CompletableFuture::completedFuture) : show(dd);

		List<String> head = rejectRequest();
		assertEquals("CONNECT " + server + " HTTP/1.1", head.getFirst());
		assertTrue(head.contains(LOGIN), head.toString());

		String message = assertThrows(CompletionException.class, result::join).getCause().getMessage();
		assertTrue(message.contains("password in HTTPS_PROXY") && !message.contains("s3cret"), message);
	}

	static final class Application {
		private Application() {}

		public static void main(String[] arguments) {
			show(connect(arguments[0], Map.of())).join();
		}
	}

	/** Uses another JVM, because the settings would apply to the other tests too. */
	@Test
	void settingsOfTheJvmApplyWithoutTheVariables() throws Exception {
		List<String> settings = List.of("-Dhttps.proxyHost=127.0.0.1", "-Dhttps.proxyPort=" + listener.getLocalPort(),
				"-Dhttp.nonProxyHosts=");
		Process process = ChildJvm.command(settings, Application.class, "https://" + server).start();
		try {
			assertEquals("CONNECT " + server + " HTTP/1.1", rejectRequest().getFirst());
		} finally {
			process.destroyForcibly().waitFor();
		}
	}
}
