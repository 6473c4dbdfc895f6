package io.github.doubledutch;

import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.logging.Handler;
import java.util.logging.LogRecord;
import java.util.logging.Logger;

/** Collects the messages of all clients, with their exceptions, until it is closed. */
final class CapturedLog extends Handler implements AutoCloseable {
	private final Logger logger = Logger.getLogger("io.github.doubledutch");
	private final List<String> messages = new CopyOnWriteArrayList<>();
	/** If it is set, logging a message about a job throws it. */
	volatile Error failure;

	CapturedLog() {
		logger.addHandler(this);
	}

	List<String> containing(String text) {
		return messages.stream().filter(message -> message.contains(text)).toList();
	}

	@Override
	public void publish(LogRecord entry) {
		if (failure != null && entry.getMessage().contains(" job")) throw failure;

		messages.add(entry.getMessage() + (entry.getThrown() == null ? "" : ": " + entry.getThrown()));
	}

	@Override
	public void flush() {}

	@Override
	public void close() {
		logger.removeHandler(this);
	}
}
