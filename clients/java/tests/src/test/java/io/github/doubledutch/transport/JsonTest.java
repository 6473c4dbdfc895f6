package io.github.doubledutch.transport;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

class JsonTest {
	@Test
	void valuesRoundTrip() {
		Object value = Map.of("text \"\\\n\u0001ä🔒", Arrays.asList("", 1L, -2.5, true, false, null, 1e300, List.of(), Map.of()));
		assertEquals(value, Json.read(Json.write(value)));
		assertEquals("{\"a\":[1,2.0]}", Json.write(Map.of("a", List.of(1, 2f))));
	}

	@Test
	void parsesWhitespaceEscapesAndLargeNumbers() {
		assertEquals(Map.of("a", "/\b\f\n\r\t\"\\é"), Json.read(" { \"a\" :\r\n\t\"\\/\\b\\f\\n\\r\\t\\\"\\\\\\u00e9\" } "));
		assertEquals(12345678901234567890d, Json.read("12345678901234567890"));
	}

	@ParameterizedTest
	@ValueSource(strings = {"", " ", "{", "[1,]", "{\"a\"}", "{a:1}", "01", "1.", "+1", "-", "NaN", "tru", "\"a", "\"\\x\"",
			"\"\\u12g4\"", "\"\\x1234\"", "\"\\u+123\"", "\"\\u123", "\"a\nb\"", "1 2", "\"\\", "[[", "]"})
	void rejectsInvalidJson(String text) {
		assertThrows(IllegalArgumentException.class, () -> Json.read(text));
	}

	@Test
	void rejectsUnrepresentableAndDeeplyNestedValues() {
		List<Object> cyclic = new ArrayList<>();
		cyclic.add(cyclic);
		for (Object value : new Object[] {Double.NaN, new Object(), cyclic}) {
			assertThrows(IllegalArgumentException.class, () -> Json.write(value));
		}
		assertThrows(IllegalArgumentException.class, () -> Json.read("[".repeat(100_000)));
	}
}
