package io.github.doubledutch.springboot;

import java.util.logging.Handler;
import java.util.logging.LogManager;
import java.util.logging.LogRecord;
import java.util.logging.Logger;

/**
 * Keeps the client's messages in the application's log while the JVM shuts down.
 *
 * <p>The client logs through {@code java.util.logging}, whose root handler Spring Boot replaces with a
 * bridge to the application's logging library. At SIGTERM, a shutdown hook of the JDK removes all handlers,
 * while Spring's hook is still waiting for the jobs. A job that fails then would reach only standard error.
 *
 * <p>This handler takes the place of the client's link to the root logger. It passes each message to the
 * root's handlers, or to the last ones that it has seen there, and it undoes its own removal. It changes
 * nothing before the shutdown, so one instance serves all application contexts, and is never removed.
 */
final class ShutdownLog extends Handler {
	/** The JDK forgets a logger, with its handlers, unless it is referenced. */
	private static final Logger CLIENT = Logger.getLogger("io.github.doubledutch");
	private static final Logger ROOT = Logger.getLogger("");

	private volatile Handler[] rootHandlers = ROOT.getHandlers();

	private ShutdownLog() {}

	/** Does nothing if it is installed already, or if the application routes the messages in another way. */
	static synchronized void install() {
		boolean hasDefaultManager = LogManager.getLogManager().getClass() == LogManager.class;
		if (!hasDefaultManager || !CLIENT.getUseParentHandlers() || ROOT.getHandlers().length == 0) return;

		CLIENT.addHandler(new ShutdownLog());
		CLIENT.setUseParentHandlers(false);
	}

	@Override
	public void publish(LogRecord message) {
		Handler[] current = ROOT.getHandlers();
		if (current.length > 0) rootHandlers = current;

		for (Handler handler : rootHandlers) handler.publish(message);
	}

	@Override
	public void flush() {
		for (Handler handler : rootHandlers) handler.flush();
	}

	/** The JDK calls this right after it has removed the handler. */
	@Override
	public void close() {
		CLIENT.removeHandler(this); // another caller may not have removed it
		CLIENT.addHandler(this);
	}
}
