package io.github.doubledutch;

import static org.junit.jupiter.api.Assertions.assertThrows;

import java.util.concurrent.FutureTask;
import org.junit.jupiter.api.function.Executable;

/** A thread that makes a blocking call, and whose failure the test collects with {@link #join}. */
final class Caller {
	private final FutureTask<Void> outcome;
	private final Thread thread;

	private Caller(Runnable call) {
		outcome = new FutureTask<>(call, null);
		thread = new Thread(outcome);
	}

	static Caller start(Runnable call) {
		Caller caller = new Caller(call);
		caller.thread.start();
		return caller;
	}

	/** Starts a call that must end with this exception. */
	static Caller expecting(Class<? extends Exception> type, Executable call) {
		return start(() -> assertThrows(type, call));
	}

	/** Returns whether the call has ended, or waits for another thread. */
	boolean hasEndedOrWaits() {
		return outcome.isDone() || thread.getState() == Thread.State.WAITING;
	}

	void interrupt() {
		thread.interrupt();
	}

	/** Waits for the end of the call, and fails if it has failed. */
	void join() {
		SharedServer.resultOf(outcome);
	}
}
