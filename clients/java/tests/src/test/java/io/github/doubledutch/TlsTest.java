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
import java.time.Duration;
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
			variables.put("DOUBLEDUTCH_API_KEY", "s3cret");
			DoubleDutch.builder().environment(variables).build().lock("secure").close();
			assertCaFileIsReloaded(variables, certificate);
			assertFileOptionsAreReloaded(url, certificate);
			assertNameWithAnUnderscoreWorks(variables, url);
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

	static final class Application {
		private Application() {}

		public static void main(String[] arguments) {
			DoubleDutch.connect().lock("secure").close();
		}
	}

	/** The certificate names the address that works. This needs a JVM of its own, which has a hosts file. */
	private void assertNameWithAnUnderscoreWorks(Map<String, String> variables, String url) throws Exception {
		Path hosts = Files.writeString(directory.resolve("hosts"), "127.0.0.2 app_locks_1\n127.0.0.1 app_locks_1\n");
		ProcessBuilder command = ChildJvm.command(List.of("-Djdk.net.hosts.file=" + hosts), Application.class);
		command.environment().putAll(variables);
		command.environment().put("DOUBLEDUTCH_SERVER", url.replace("127.0.0.1", "app_locks_1"));
		assertEquals(0, command.start().waitFor());
	}

	private void assertFileOptionsAreReloaded(String url, Path certificate) throws Exception {
		Path caFile = unrelatedCa("option.pem");
		Path keyFile = Files.writeString(directory.resolve("api-key"), "wrong\n");
		FakeNetwork clock = new FakeNetwork();
		DoubleDutch dd = DoubleDutch.builder(url).environment(Map.of("DOUBLEDUTCH_API_KEY", "s3cret")).clock(clock)
				.apiKey("s3cret").apiKeyFile(keyFile).caCertFile(caFile).build();
		Duration timeout = Duration.ofMinutes(1);
		assertThrows(UnavailableException.class, () -> dd.ping(timeout));

		Files.write(caFile, Files.readAllBytes(certificate));
		clock.sleep(1);
		String message = assertThrows(RefusedException.class, () -> dd.ping(timeout)).getMessage();
		assertTrue(message.contains("Check the API key in " + keyFile), message);

		Files.writeString(keyFile, "s3cret\n");
		dd.ping(timeout);
	}

	@Test
	void missingFileNamesItsOption() {
		Path missing = directory.resolve("missing");

		assertEquals("apiKeyFile: " + missing + ": no such file", assertThrows(IllegalArgumentException.class,
				DoubleDutch.builder("https://a").apiKeyFile(missing)::build).getMessage());
		assertEquals("caCertFile: " + missing + ": no such file", assertThrows(IllegalArgumentException.class,
				DoubleDutch.builder("https://a").caCertFile(missing)::build).getMessage());
	}

	private Path unrelatedCa(String name) throws Exception {
		TrustManagerFactory system = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
		system.init((KeyStore) null);
		byte[] unrelated = ((X509TrustManager) system.getTrustManagers()[0]).getAcceptedIssuers()[0].getEncoded();
		return pem(name, "CERTIFICATE", unrelated);
	}

	private void assertCaFileIsReloaded(Map<String, String> original, Path certificate) throws Exception {
		Path file = unrelatedCa("rotated.pem");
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
