package io.github.doubledutch;

import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.PrintStream;
import java.lang.reflect.Method;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.regex.MatchResult;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import javax.tools.ToolProvider;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.TestFactory;
import org.junit.jupiter.api.io.TempDir;

/** Runs the examples in docs/clients/java.md and compares their output with their comments. */
class ManualTest extends SharedServer {
	private static final Pattern BLOCK = Pattern.compile("<!-- run -->\n```java\n(.*?)\n```", Pattern.DOTALL);
	private static final Pattern EXPECTED_OUTPUT = Pattern.compile("// → (.*)");
	/** The class that wraps an example without a class of its own. */
	private static final String WRAPPER = """
			import io.github.doubledutch.*;
			import java.net.URI;
			import java.net.http.*;
			import java.net.http.HttpResponse.BodyHandlers;
			import java.time.*;
			import java.util.*;
			import java.util.concurrent.*;

			public class Example {
				public static void main(String[] arguments) throws Exception {
					DoubleDutch dd = DoubleDutch.connect("http://127.0.0.1:7333");
			%s
				}
			}
			""";

	@TempDir
	Path directory;

	@TestFactory
	Stream<DynamicTest> examplesPrintTheirDocumentedOutput() throws IOException {
		List<String> blocks = BLOCK.matcher(Files.readString(Path.of("../../../docs/clients/java.md"))).results()
				.map(found -> found.group(1)).toList();
		assertTrue(blocks.size() >= 4, "found too few examples marked with <!-- run -->");
		return blocks.stream().map(block -> DynamicTest.dynamicTest(block.lines().findFirst().orElseThrow(), () -> {
			String expected = EXPECTED_OUTPUT.matcher(block).results().map((MatchResult found) -> found.group(1))
					.collect(Collectors.joining("\n"));
			String output = run(block.contains("class ") ? block : String.format(WRAPPER, block));

			String pattern = Stream.of(expected.split("…", -1)).map(Pattern::quote).collect(Collectors.joining(".+"));
			assertTrue(output.matches(pattern), "printed:\n" + output + "\nbut the page says:\n" + expected);
		}));
	}

	private String run(String code) throws Exception {
		String name = code.replaceAll("(?s).*public class (\\w+).*", "$1");
		Path classes = Files.createTempDirectory(directory, "classes");
		Path source = Files.writeString(classes.resolve(name + ".java"), code.replace("http://127.0.0.1:7333", server.url()));
		String path = System.getProperty("java.class.path");
		assertEquals(0, ToolProvider.getSystemJavaCompiler()
				.run(null, null, null, "-cp", path, "-d", classes.toString(), source.toString()));
		PrintStream before = System.out;
		ByteArrayOutputStream output = new ByteArrayOutputStream();
		try (URLClassLoader loader = new URLClassLoader(new URL[] {classes.toUri().toURL()})) {
			System.setOut(new PrintStream(output, true, StandardCharsets.UTF_8));
			Method main = loader.loadClass(name).getMethod("main", String[].class);
			// In a thread of its own, because an example's shutdown hook waits for that thread.
			Caller.start(() -> assertDoesNotThrow(() -> main.invoke(null, (Object) new String[0]))).join();
		} finally {
			System.setOut(before);
		}
		return output.toString(StandardCharsets.UTF_8).strip().replace("\r", "");
	}
}
