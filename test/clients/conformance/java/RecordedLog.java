import java.util.List;
import java.util.Map;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.logging.Handler;
import java.util.logging.Level;
import java.util.logging.LogRecord;
import java.util.logging.Logger;

/** What all clients have logged since the first call of {@link #start}. */
final class RecordedLog extends Handler {
	/** The level FINE is System.Logger's DEBUG. */
	private static final Map<Level, String> LEVELS = Map.of(Level.FINE, "ordinary", Level.WARNING, "warning");

	private final Logger logger = Logger.getLogger("io.github.doubledutch");
	private final List<Map<String, String>> lines = new CopyOnWriteArrayList<>();
	private boolean isStarted;

	synchronized void start() {
		if (isStarted) return;

		isStarted = true;
		logger.setLevel(Level.FINE);
		logger.addHandler(this);
	}

	List<Map<String, String>> lines() {
		return List.copyOf(lines);
	}

	@Override
	public void publish(LogRecord entry) {
		lines.add(Map.of("level", LEVELS.getOrDefault(entry.getLevel(), "other"), "message", entry.getMessage()));
	}

	@Override
	public void flush() {}

	@Override
	public void close() {}
}
