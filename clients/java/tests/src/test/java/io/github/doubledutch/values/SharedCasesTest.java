package io.github.doubledutch.values;

import static java.util.stream.Collectors.toMap;

import io.github.doubledutch.Cases;
import io.github.doubledutch.wire.JsonObject;
import java.security.GeneralSecurityException;
import java.security.MessageDigest;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.TestFactory;

/** Checks the parsers against the tables that all clients share. */
class SharedCasesTest {
	private static Stream<DynamicTest> check(String table, java.util.function.Function<JsonObject, Object> read) {
		return Cases.check(Cases.table(table).objects("cases"), read);
	}

	@TestFactory
	Stream<DynamicTest> addresses() {
		return check("addresses.json", testCase -> Addresses.read(testCase.text("input")).stream().map(Endpoint::toString)
				.toList());
	}

	@TestFactory
	Stream<DynamicTest> apiKeys() {
		return check("keys.json", testCase -> Names.apiKey(testCase.text("input")));
	}

	@TestFactory
	Stream<DynamicTest> names() {
		return check("names.json", testCase -> Names.check(testCase.text("input")));
	}

	@TestFactory
	Stream<DynamicTest> files() {
		return check("files.json", testCase -> Texts.decode(Cases.encoded(testCase)));
	}

	@TestFactory
	Stream<DynamicTest> paths() {
		return check("paths.json", testCase -> Files.path(testCase.text("input"), Map.of("HOME", "/home/me")));
	}

	@TestFactory
	Stream<DynamicTest> certificates() {
		JsonObject table = Cases.table("certificates.json");
		Map<String, String> digests = table.object("sha256").all().entrySet().stream()
				.collect(toMap(e -> (String) e.getValue(), Map.Entry::getKey));
		List<JsonObject> cases = table.objects("cases").stream().map(testCase -> {
			Map<String, Object> filled = new HashMap<>(testCase.all());
			filled.put("file", filled(testCase.text("file"), table));
			return new JsonObject(filled);
		}).toList();
		return Cases.check(cases, testCase -> Certificates.read(Cases.encoded(testCase)).stream().map(certificate -> {
			try {
				return digests.get(HexFormat.of()
						.formatHex(MessageDigest.getInstance("SHA-256").digest(certificate.getEncoded())));
			} catch (GeneralSecurityException e) {
				throw new AssertionError(e);
			}
		}).toList());
	}

	private static String filled(String file, JsonObject table) {
		String text = file;
		for (String name : List.of("one", "two")) {
			String pem = table.text(name);
			String bare = pem.stripTrailing();
			text = text.replace("{" + name + "}", pem).replace("{" + name + ":crlf}", pem.replace("\n", "\r\n"))
					.replace("{" + name + ":cr}", pem.replace("\n", "\r"))
					.replace("{" + name + ":bare}", bare).replace("{" + name + ":flat}", bare.replace("\n", " "))
					.replace("{" + name + ":indented}", "  " + bare.replace("\n", "\n  ") + "\n")
					.replace("{" + name + ":cut}", pem.substring(0, pem.length() - 100));
		}
		return text;
	}
}
