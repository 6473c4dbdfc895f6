package io.github.doubledutch;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.github.doubledutch.wire.JsonObject;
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

/** The tables that all clients share. */
public final class Cases {
	private Cases() {}

	private static final Path TABLES = Path.of("../../../test/cases");

	private static final Map<String, Charset> ENCODINGS = Map.of("", StandardCharsets.UTF_8, "utf-16le", StandardCharsets.UTF_16LE, "utf-16be",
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

	/** Returns what a case has in its file. */
	public static byte[] encoded(JsonObject one) {
		return one.text("file").getBytes(ENCODINGS.get(one.text("encoding")));
	}

	/** Makes a test of each case: {@code read} returns what it wants, or refuses it. */
	public static Stream<DynamicTest> check(List<JsonObject> cases, Function<JsonObject, Object> read) {
		return cases.stream().filter(one -> !one.has("hex")).map(one -> DynamicTest.dynamicTest(one.all().toString(), () -> {
			if (!one.has("refused")) {
				assertEquals(one.all().get("want"), read.apply(one));
				return;
			}
			String reason = assertThrows(IllegalArgumentException.class, () -> read.apply(one)).getMessage();
			assertFalse(reason.matches("(?s).*[\r\n].*"), reason);
		}));
	}
}
