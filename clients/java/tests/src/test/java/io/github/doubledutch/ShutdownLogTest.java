package io.github.doubledutch;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertEquals;

import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.List;
import java.util.logging.ConsoleHandler;
import java.util.logging.LogManager;
import java.util.logging.Logger;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** What the client logs after {@code java.util.logging} has removed its handlers. */
class ShutdownLogTest {
	/** Stands for a back end that needs no handlers, such as Log4j's. */
	public static final class OtherManager extends LogManager {
		public OtherManager() {}
	}

	static final class Application {
		private Application() {}

		public static void main(String[] arguments) {
			Logger root = Logger.getLogger("");
			root.info("starting");
			if (arguments[0].equals("silenced")) {
				LogManager.getLogManager().reset();
				log();
				return;
			}

			Runtime.getRuntime().addShutdownHook(new Thread(() -> {
				assertDoesNotThrow(() -> SharedServer.await("the handlers are gone", () -> root.getHandlers().length == 0));
				if (arguments[0].equals("surviving handler")) root.addHandler(new ConsoleHandler());
				log();
			}));
		}

		private static void log() {
			ApiClient.LOG.log(Level.DEBUG, "a detail");
			ApiClient.LOG.log(Level.WARNING, "a lease is lost");
			ApiClient.LOG.log(Level.ERROR, "a job has failed", new IllegalStateException(new IOException("the real cause")));
		}
	}

	@ParameterizedTest
	@CsvSource({"default, 1", "surviving handler, 1", "other manager, 0", "silenced, 0"})
	void warningIsPrintedOnlyIfTheShutdownWouldLoseIt(String setUp, long copies) throws IOException {
		List<String> options = setUp.equals("other manager")
				? List.of("-Djava.util.logging.manager=" + OtherManager.class.getName())
				: List.of();
		Process process = ChildJvm.command(options, Application.class, setUp).redirectErrorStream(true).start();

		String output = new String(process.getInputStream().readAllBytes(), UTF_8);

		assertEquals(copies, output.lines().filter(line -> line.endsWith("a lease is lost")).count(), output);
		assertEquals(copies, output.lines().filter(line -> line.equals("Caused by: java.io.IOException: the real cause")).count(), output);
		assertEquals(-1, output.indexOf("a detail"), output);
	}
}
