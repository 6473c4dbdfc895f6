package io.github.doubledutch;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.github.doubledutch.transport.JsonObject;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.charset.Charset;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.function.Function;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;

/** Reads the test tables in {@code test/cases}, which all clients share. */
public final class Cases {
	private Cases() {}

	private static final Path TABLES = Path.of("../../../test/cases");

	private static final Map<String, Charset> ENCODINGS = Map.of("", StandardCharsets.UTF_8, "utf-16le",
			StandardCharsets.UTF_16LE, "utf-16be",
			StandardCharsets.UTF_16BE, "utf-32le", Charset.forName("UTF-32LE"), "latin-1", StandardCharsets.ISO_8859_1);

	public static JsonObject table(String name) {
		try {
			JsonObject table = JsonObject.read(Files.readString(TABLES.resolve(name)));
			assertTrue(table.objects("cases").size() >= 4, name);
			return table;
		} catch (IOException e) {
			throw new UncheckedIOException(e);
		}
	}

	/** Returns the file contents of a case, in the encoding that the case names. */
	public static byte[] encoded(JsonObject testCase) {
		return testCase.text("file").getBytes(ENCODINGS.get(testCase.text("encoding")));
	}

	/**
	 * Creates one test per case: {@code read} must return the expected value or reject the input.
	 */
	public static Stream<DynamicTest> check(List<JsonObject> cases, Function<JsonObject, Object> read) {
		return cases.stream().filter(testCase -> !testCase.has("hex")).map(testCase -> DynamicTest.dynamicTest(testCase.all().toString(), () -> {
			if (!testCase.has("refused")) {
				assertEquals(testCase.all().get("want"), read.apply(testCase));
				return;
			}
			String reason = assertThrows(IllegalArgumentException.class, () -> read.apply(testCase)).getMessage();
			assertFalse(reason.matches("(?s).*[\r\n].*"), reason);
			assertFalse(reason.contains("hunter2"), reason);
		}));
	}
}
