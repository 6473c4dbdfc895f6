package io.github.doubledutch.values;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.Map;
import org.junit.jupiter.api.Test;

class FilesTest {
	/** On Windows the quotes make the path invalid. Elsewhere it takes a NUL. */
	@Test
	void invalidPathIsStillUnquoted() {
		assertEquals("a\0b", Files.path("\"a\0b\"", Map.of()));
	}
}
