package io.github.doubledutch;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.KeyStore;
import java.util.Base64;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import javax.net.ssl.TrustManagerFactory;
import javax.net.ssl.X509TrustManager;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** A server that requires TLS and an API key. */
class TlsTest {
	@TempDir
	Path directory;

	private Path pem(String name, String kind, byte[] der) throws Exception {
		String base64 = Base64.getMimeEncoder(64, new byte[] {'\n'}).encodeToString(der);
		return Files.writeString(directory.resolve(name),
				"-----BEGIN " + kind + "-----\n" + base64 + "\n-----END " + kind + "-----\n");
	}

	@Test
	void certificateAndApiKeyAreVerified() throws Exception {
		KeyStore keys = SelfSigned.create(directory);
		Path certificate = pem("cert.pem", "CERTIFICATE", keys.getCertificate(SelfSigned.ALIAS).getEncoded());
		Path key = pem("key.pem", "PRIVATE KEY", keys.getKey(SelfSigned.ALIAS, SelfSigned.PASSWORD.toCharArray()).getEncoded());

		String program = System.getenv().getOrDefault("DOUBLEDUTCH_PROGRAM", "doubledutch");
		ProcessBuilder command = new ProcessBuilder(program, "serve", "--volatile", "--listen", "127.0.0.1:0",
				"--tls-cert", certificate.toString(), "--tls-key", key.toString());
		command.environment().keySet().retainAll(Set.of("PATH")); // the others may name a real server's files
		command.environment().put("DOUBLEDUTCH_API_KEY", "s3cret");
		Process server = command.redirectError(directory.resolve("log").toFile()).start();
		try {
			String banner = new BufferedReader(new InputStreamReader(server.getInputStream(), StandardCharsets.UTF_8)).readLine();
			String url = banner.substring(banner.indexOf("https://"));
			Map<String, String> variables = new HashMap<>(Map.of("DOUBLEDUTCH_SERVER", url));
			assertTrue(errorMessage(variables, UnavailableException.class).contains("cannot trust the certificate of " + url));
			variables.put("DOUBLEDUTCH_CA_CERT", certificate.toString());
			assertTrue(errorMessage(variables, RefusedException.class).contains("set DOUBLEDUTCH_API_KEY"));
			assertAuthErrorsLeaveNoThreads(url, certificate);
			variables.put("DOUBLEDUTCH_API_KEY", "s3cret");
			DoubleDutch.builder().environment(variables).build().lock("secure").close();
			assertCaFileIsReloaded(variables, certificate);
			variables.put("DOUBLEDUTCH_SERVER", url + "/other");
			DoubleDutch named = DoubleDutch.builder(url).environment(variables).build();
			assertTrue(assertThrows(UnavailableException.class, () -> named.lock("secure")).getMessage()
					.contains("DOUBLEDUTCH_CA_CERT was not used"));
			variables.put("DOUBLEDUTCH_SERVER", url.replace("https", "http"));
			assertTrue(errorMessage(variables, RefusedException.class).contains("use " + url));
		} finally {
			server.destroyForcibly().waitFor();
		}
	}

	/** Makes requests without the API key, and fails unless their HTTP clients' threads end. */
	static final class AuthErrors {
		private AuthErrors() {}

		public static void main(String[] arguments) throws InterruptedException {
			Map<String, String> variables = Map.of("DOUBLEDUTCH_SERVER", arguments[0], "DOUBLEDUTCH_CA_CERT", arguments[1]);
			DoubleDutch dd = DoubleDutch.builder().environment(variables).build();
			for (int i = 0; i < 10; i++) assertThrows(RefusedException.class, () -> dd.show("secure"));
			SharedServer.await("the HTTP clients' threads have ended", () -> Thread.getAllStackTraces().keySet().stream()
					.noneMatch(thread -> thread.getName().startsWith("HttpClient")));
		}
	}

	/**
	 * This needs a JVM of its own. In the shared one, the client of an earlier test can start an HTTP
	 * client at any time, for example for a lease's first renewal. The child collects no garbage,
	 * because a collection would also end the threads of a client that was never closed.
	 */
	private static void assertAuthErrorsLeaveNoThreads(String url, Path certificate) throws Exception {
		List<String> noCollector = List.of("-XX:+UnlockExperimentalVMOptions", "-XX:+UseEpsilonGC", "-Xlog:disable");
		ProcessBuilder command = ChildJvm.command(noCollector, AuthErrors.class, url, certificate.toString());
		command.environment().remove("JAVA_TOOL_OPTIONS"); // it may select another collector
		assertEquals(0, command.start().waitFor());
	}

	private void assertCaFileIsReloaded(Map<String, String> original, Path certificate) throws Exception {
		TrustManagerFactory system = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
		system.init((KeyStore) null);
		byte[] unrelated = ((X509TrustManager) system.getTrustManagers()[0]).getAcceptedIssuers()[0].getEncoded();
		Path file = pem("rotated.pem", "CERTIFICATE", unrelated);
		Map<String, String> variables = new HashMap<>(original);
		variables.put("DOUBLEDUTCH_CA_CERT", file.toString());
		FakeNetwork clock = new FakeNetwork();
		DoubleDutch dd = DoubleDutch.builder().environment(variables).clock(clock).build();
		assertThrows(UnavailableException.class, () -> dd.show("secure"));
		Files.write(file, Files.readAllBytes(certificate));
		clock.sleep(1);
		dd.show("secure");
		Files.writeString(file, "-----BEGIN CERTIFICATE-----"); // half written
		clock.sleep(1);
		dd.close();
		dd.show("secure");
	}

	private static String errorMessage(Map<String, String> variables, Class<? extends DoubleDutchException> kind) {
		return assertThrows(kind, () -> DoubleDutch.builder().environment(variables).build().lock("secure")).getMessage();
	}
}
