package io.github.doubledutch;

import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.BooleanSupplier;

/** Runs a session's check of its locks once after each renewal. Safe for concurrent use. */
final class SessionCheck {
	private final BooleanSupplier isStopped;
	/** Null unless the lease is a session. */
	private volatile Runnable work;
	/** Whether a renewal has succeeded since the work last began. */
	private final AtomicBoolean isDue = new AtomicBoolean();

	SessionCheck(BooleanSupplier isStopped) {
		this.isStopped = isStopped;
	}

	void set(Runnable work) {
		this.work = work;
	}

	/** Marks the check as due, and returns whether there is one. */
	boolean request() {
		if (work == null) return false;

		isDue.set(true);
		return true;
	}

	/**
	 * Runs the check, unless another thread has begun it since the last renewal. Checks that have begun
	 * may overlap, so one that gets no response does not delay the next.
	 */
	void runIfDue() {
		if (isDue.getAndSet(false) && !isStopped.getAsBoolean()) work.run();
	}
}
