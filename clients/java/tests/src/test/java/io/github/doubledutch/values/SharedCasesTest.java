package io.github.doubledutch.values;

import static java.util.stream.Collectors.toMap;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.github.doubledutch.Cases;
import io.github.doubledutch.transport.JsonObject;
import java.security.GeneralSecurityException;
import java.security.MessageDigest;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.Test;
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
	Stream<DynamicTest> certificates() {
		JsonObject table = Cases.table("certificates.json");
		return Cases.check(table.objects("cases"), testCase -> certificatesIn(testCase.all(), table));
	}

	@Test
	void irregularFileYieldsAllCertificatesOrAnError() {
		JsonObject table = Cases.table("certificates.json");
		for (Object file : (List<?>) table.all().get("irregular")) {
			try {
				assertEquals(List.of("one", "two"), certificatesIn(Map.of("file", file), table), file.toString());
			} catch (IllegalArgumentException e) {
				assertTrue(e.getMessage().endsWith("is not a valid PEM block"), e.getMessage());
			}
		}
	}

	/** Returns the names of the certificates in the file of a case. */
	private static List<String> certificatesIn(Map<String, Object> testCase, JsonObject table) {
		Map<String, String> digests = table.object("sha256").all().entrySet().stream()
				.collect(toMap(e -> (String) e.getValue(), Map.Entry::getKey));
		Map<String, Object> filled = new HashMap<>(testCase);
		filled.put("file", filled((String) testCase.get("file"), table));

		return Certificates.read(Cases.encoded(new JsonObject(filled))).stream().map(certificate -> {
			try {
				return digests.get(HexFormat.of()
						.formatHex(MessageDigest.getInstance("SHA-256").digest(certificate.getEncoded())));
			} catch (GeneralSecurityException e) {
				throw new AssertionError(e);
			}
		}).toList();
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
