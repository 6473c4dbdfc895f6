package io.github.doubledutch;

import io.github.doubledutch.transport.Clock;

/** A clock at whose readings a test can hold up one thread, or make it fail. */
final class HookedClock implements Clock {
	/** Runs before each reading by its thread. */
	final ThreadLocal<Runnable> hook = ThreadLocal.withInitial(() -> () -> {});
	private final Clock clock;

	HookedClock(Clock clock) {
		this.clock = clock;
	}

	@Override
	public double now() {
		hook.get().run();
		return clock.now();
	}

	@Override
	public void sleep(double seconds) throws InterruptedException {
		clock.sleep(seconds);
	}
}
