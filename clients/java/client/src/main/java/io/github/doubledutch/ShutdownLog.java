package io.github.doubledutch;

import java.io.PrintWriter;
import java.io.StringWriter;
import java.lang.System.Logger.Level;
import java.util.logging.LogManager;
import java.util.logging.Logger;

/**
 * Prints the warnings and errors that {@code java.util.logging} drops during the JVM's shutdown.
 *
 * <p>That package removes all handlers in a shutdown hook of its own, including a bridge to SLF4J. The
 * application's hook may meanwhile wait for a job, whose failure would leave no trace. A message is printed
 * only if it has had no other destination: another logging back end gets no second copy, and nor does a
 * handler that has survived.
 */
final class ShutdownLog {
	private ShutdownLog() {}

	/** Call it after the message has been logged, so that a race with the hook cannot lose it. */
	static void printIfLost(String loggerName, Level level, String message, Throwable thrown) {
		if (level.getSeverity() < Level.WARNING.getSeverity()) return;
		if (!isShuttingDown() || !usesJdkLogging() || hasHandler(Logger.getLogger(loggerName))) return;

		// One write, because other threads may be logging too.
		StringWriter text = new StringWriter();
		PrintWriter printer = new PrintWriter(text);
		printer.println(level + " " + loggerName + ": " + message);
		if (thrown != null) thrown.printStackTrace(printer);
		System.err.print(text);
	}

	/** The JDK has no query for this, but it rejects any change of the hooks during the shutdown. */
	private static boolean isShuttingDown() {
		try {
			Runtime.getRuntime().removeShutdownHook(Thread.currentThread()); // a running thread is no pending hook
			return false;
		} catch (IllegalStateException e) {
			return true;
		}
	}

	/** Log4j and others replace one of these two, and then need no handlers. */
	private static boolean usesJdkLogging() {
		return System.LoggerFinder.getLoggerFinder().getClass().getModule() == Logger.class.getModule()
				&& LogManager.getLogManager().getClass() == LogManager.class;
	}

	private static boolean hasHandler(Logger logger) {
		if (logger.getHandlers().length > 0) return true;
		return logger.getUseParentHandlers() && logger.getParent() != null && hasHandler(logger.getParent());
	}
}
