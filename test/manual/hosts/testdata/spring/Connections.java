import org.springframework.context.SmartLifecycle;

/** Has the life cycle of Redis's connection factory, which Spring stops before it closes any bean. */
public class Connections implements SmartLifecycle {
	private volatile boolean isRunning = true;

	@Override
	public void start() {
		isRunning = true;
	}

	@Override
	public void stop() {
		isRunning = false;
	}

	@Override
	public boolean isRunning() {
		return isRunning;
	}

	@Override
	public int getPhase() {
		return 0;
	}
}
