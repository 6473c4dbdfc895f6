package clients;

import java.io.IOException;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.TimeUnit;

/** Runs a client's operations, and prints one line of JSON for each. */
final class Check {
	/** An operation receives the server's host and port. */
	interface Operation {
		void run(String host, int port) throws Exception;
	}

	interface Action {
		void run() throws Exception;
	}

	interface Condition {
		boolean test() throws Exception;
	}

	private Check() {}

	static void run(String[] arguments, String version, Map<String, Operation> operations) {
		report("version", "ok", version);
		for (var operation : operations.entrySet()) {
			try {
				operation.getValue().run(arguments[0], Integer.parseInt(arguments[1]));
				report(operation.getKey(), "ok", "");
			} catch (Throwable e) {
				var text = new StringWriter();
				e.printStackTrace(new PrintWriter(text));
				report(operation.getKey(), "failed", text.toString());
			}
		}
		report("", "end", "");
		System.exit(0); // without waiting for open connections
	}

	/** Runs an action in another thread after a short delay. */
	static void soon(Action action) {
		new ScheduledThreadPoolExecutor(1).schedule(() -> {
			action.run();
			return null;
		}, 300, TimeUnit.MILLISECONDS);
	}

	/** Returns the version of a library whose manifest does not state it. */
	static String version(String group, String artifact) throws IOException {
		var properties = new Properties();
		try (var file = Check.class.getResourceAsStream("/META-INF/maven/" + group + "/" + artifact + "/pom.properties")) {
			properties.load(file);
		}
		return properties.getProperty("version");
	}

	static void that(boolean holds, String what) {
		if (!holds) {
			throw new AssertionError("expected that " + what);
		}
	}

	private static void report(String test, String outcome, String text) {
		System.out.printf("{\"test\": %s, \"outcome\": %s, \"text\": %s}%n", quote(test), quote(outcome), quote(text));
	}

	private static String quote(String text) {
		var quoted = new StringBuilder("\"");
		for (char c : text.toCharArray()) {
			if (c < ' ' || c == '"' || c == '\\' || c > '~') {
				quoted.append(String.format("\\u%04x", (int) c));
			} else {
				quoted.append(c);
			}
		}
		return quoted.append('"').toString();
	}
}
