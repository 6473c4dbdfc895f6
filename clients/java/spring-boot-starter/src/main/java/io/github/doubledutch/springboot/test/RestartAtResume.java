package io.github.doubledutch.springboot.test;

import io.github.doubledutch.ddtest.TestServer;
import org.springframework.context.SmartLifecycle;

/**
 * Restarts the test server when Spring resumes its cached context.
 *
 * <p>Each context has its own server, whose fencing tokens start from the clock. If two contexts share a
 * database, the later one leaves higher fencing tokens in it, and the fence would reject all writes of the
 * earlier one. A restart raises them to the clock again.
 */
final class RestartAtResume implements SmartLifecycle {
	/** There, the server has no durable storage. */
	private static final boolean IS_WINDOWS = System.getProperty("os.name").startsWith("Windows");

	private enum State { NEW, RUNNING, PAUSED }

	private final TestServer server;
	private volatile State state = State.NEW;

	RestartAtResume(TestServer server) {
		this.server = server;
	}

	@Override
	public void start() {
		if (state == State.PAUSED && !IS_WINDOWS) server.restart();
		state = State.RUNNING;
	}

	@Override
	public void stop() {
		state = State.PAUSED;
	}

	@Override
	public boolean isRunning() {
		return state == State.RUNNING;
	}

	/** It starts before the jobs, and before anything else that may acquire a lock. */
	@Override
	public int getPhase() {
		return Integer.MIN_VALUE;
	}
}
