package io.github.doubledutch;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.PrintStream;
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

/** The examples of the manual print what they promise. */
class ManualTest extends SharedServer {
	private static final Pattern BLOCK = Pattern.compile("<!-- run -->\n```java\n(.*?)\n```", Pattern.DOTALL);
	private static final Pattern PROMISE = Pattern.compile("// → (.*)");
	/** The program in which a block runs that is none itself. */
	private static final String AROUND = """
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
	Path home;

	@TestFactory
	Stream<DynamicTest> examples() throws IOException {
		List<String> blocks = BLOCK.matcher(Files.readString(Path.of("../../../docs/clients/java.md"))).results().map(found -> found.group(1)).toList();
		assertTrue(blocks.size() >= 4, "marks were lost");
		return blocks.stream().map(block -> DynamicTest.dynamicTest(block.lines().findFirst().orElseThrow(), () -> {
			String promised = PROMISE.matcher(block).results().map((MatchResult found) -> found.group(1)).collect(Collectors.joining("\n"));
			assertEquals(promised, run(block.contains("class ") ? block : String.format(AROUND, block)));
		}));
	}

	private String run(String code) throws Exception {
		String name = code.replaceAll("(?s).*public class (\\w+).*", "$1");
		Path classes = Files.createTempDirectory(home, "classes");
		Path source = Files.writeString(classes.resolve(name + ".java"), code.replace("http://127.0.0.1:7333", server.url()));
		String path = System.getProperty("java.class.path");
		assertEquals(0, ToolProvider.getSystemJavaCompiler().run(null, null, null, "-cp", path, "-d", classes.toString(), source.toString()));
		PrintStream before = System.out;
		ByteArrayOutputStream said = new ByteArrayOutputStream();
		try (URLClassLoader loader = new URLClassLoader(new URL[] {classes.toUri().toURL()})) {
			System.setOut(new PrintStream(said, true, StandardCharsets.UTF_8));
			loader.loadClass(name).getMethod("main", String[].class).invoke(null, (Object) new String[0]);
		} finally {
			System.setOut(before);
		}
		return said.toString(StandardCharsets.UTF_8).strip().replace("\r", "");
	}
}
