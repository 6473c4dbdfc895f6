package io.github.doubledutch;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.github.doubledutch.transport.Clock;
import io.github.doubledutch.values.Addresses;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** How the client reads its environment variables. */
class EnvironmentTest {
	private static final String HERE = "http://127.0.0.1:24011";

	@TempDir
	Path directory;

	private static String key(Map<String, String> variables, String... named) {
		return DoubleDutch.builder(named).environment(variables).context().settings().apiKey().get();
	}

	@Test
	void explicitSettingsOverrideTheEnvironment() {
		Map<String, String> variables = Map.of("DOUBLEDUTCH_SERVER", "http://a:1, http://b:2", "DOUBLEDUTCH_API_KEY", "k\r\n");
		assertEquals("DoubleDutch at http://a:1, http://b:2", DoubleDutch.builder().environment(variables).build().toString());
		assertEquals("DoubleDutch at http://c:1, http://e:7333",
				DoubleDutch.builder("http://c:1", "http://e:7333").environment(variables).build().toString());
		assertEquals("DoubleDutch at http://127.0.0.1:7333", DoubleDutch.builder().environment(Map.of()).build().toString());
		assertEquals("k", key(variables));
		assertEquals("", DoubleDutch.builder().environment(variables).apiKey("").context().settings().apiKey().get());
	}

	@Test
	void apiKeyIsSentOnlyToTheEnvironmentsServers() {
		Map<String, String> secret = Map.of("DOUBLEDUTCH_API_KEY", "s3cret");
		Map<String, String> here = Map.of("DOUBLEDUTCH_SERVER", HERE + ",http://127.0.0.1:24012", "DOUBLEDUTCH_API_KEY",
				"s3cret");
		assertEquals(List.of("s3cret", "s3cret", "s3cret", ""),
				List.of(key(secret), key(secret, HERE), key(here, HERE), key(here, "http://locks.example")));
		assertEquals("s3cret", key(here, "http://localhost:24011", "http://[::1]:24012"));
		assertEquals(List.of("", ""), List.of(key(here, "http://localhost:24013"), key(here, "https://localhost:24011")));
		Map<String, String> run = Map.of("DOUBLEDUTCH_SERVER", "http://a", "DOUBLEDUTCH_SERVER_FROM_RUN", "1",
				"DOUBLEDUTCH_API_KEY", "s3cret");
		assertEquals("s3cret", key(run, HERE));
		Map<String, String> missing = Map.of("DOUBLEDUTCH_API_KEY_FILE", "/no/such/file");
		assertEquals("", key(missing, HERE));
		String reason = assertThrows(IllegalArgumentException.class, () -> key(missing)).getMessage();
		assertEquals("DOUBLEDUTCH_API_KEY_FILE: /no/such/file: no such file", reason);
		Map<String, String> both = Map.of("DOUBLEDUTCH_API_KEY", "a", "DOUBLEDUTCH_API_KEY_FILE", "b");
		assertTrue(assertThrows(IllegalArgumentException.class, () -> key(both)).getMessage().contains("both set"));
	}

	@Test
	void pathIsUnquotedButNotExpanded() throws Exception {
		Path file = Files.writeString(directory.resolve("key"), "s3cret");
		assertEquals("s3cret", key(Map.of("DOUBLEDUTCH_API_KEY_FILE", "\"" + file + "\"")));

		for (String path : List.of("~/key", "$HOME/key")) {
			Map<String, String> variables = Map.of("HOME", directory.toString(), "DOUBLEDUTCH_API_KEY_FILE", path);
			String reason = assertThrows(IllegalArgumentException.class, () -> key(variables)).getMessage();
			assertEquals("DOUBLEDUTCH_API_KEY_FILE: " + path + ": no such file", reason);
		}
	}

	@Test
	void rotatedKeyFileIsReloaded() throws Exception {
		Path file = Files.writeString(directory.resolve("key"), "\"one\"\r\n");
		FakeNetwork clock = new FakeNetwork();
		var key = DoubleDutch.builder().clock(clock).environment(Map.of("DOUBLEDUTCH_API_KEY_FILE", file.toString())).context()
				.settings().apiKey();
		assertEquals("one", key.get());
		Files.delete(file);
		clock.sleep(1);
		assertEquals("one", key.get(), "the last key is kept while the file is missing");
		Files.writeString(file, "two");
		assertEquals("one", key.get(), "the file is read at most once a second");
		clock.sleep(1);
		assertEquals("two", key.get());
	}

	@Test
	void rejectedCallIsRetriedOnlyWithANewKey() throws Exception {
		Path file = Files.writeString(directory.resolve("key"), "old");
		FakeNetwork network = new FakeNetwork();
		network.server = (server, request) -> request.headers().get("Authorization").equals("Bearer new")
				? FakeNetwork.success(request) : FakeNetwork.problem(401, "unauthorized", 0);
		DoubleDutch dd = network.client("a").environment(Map.of("DOUBLEDUTCH_API_KEY_FILE", file.toString())).build();
		assertThrows(RefusedException.class, () -> dd.lock("x"));
		assertEquals(1, network.requests.size());
		Files.writeString(file, "new");
		dd.lock("x").close();
		assertEquals(0, network.now());
	}

	@Test
	void caFileIsReadOnlyForHttps() throws Exception {
		Path file = Files.writeString(directory.resolve("ca.pem"), "\ufeff" + Cases.table("certificates.json").text("one"));
		Map<String, String> variables = Map.of("DOUBLEDUTCH_CA_CERT", file.toString());
		assertNotNull(new Environment(variables, Addresses.read("https://a"), Clock.SYSTEM).sslContext());
		assertNull(new Environment(variables, Addresses.read("http://a"), Clock.SYSTEM).sslContext());
		Map<String, String> wrong = Map.of("DOUBLEDUTCH_SERVER", "https://a", "DOUBLEDUTCH_CA_CERT", "/dev/null");
		assertTrue(assertThrows(IllegalArgumentException.class, () -> DoubleDutch.builder().environment(wrong).build())
				.getMessage().contains("/dev/null"));
	}
}
