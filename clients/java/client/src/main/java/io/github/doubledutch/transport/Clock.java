package io.github.doubledutch.transport;

import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;

/** The source of time for leases, deadlines and backoff. Tests replace it. */
public interface Clock {
	/** The real clock. */
	Clock SYSTEM = new SystemClock();

	/** Returns monotonic time in seconds since an arbitrary origin. */
	double now();

	/** Blocks until {@link #now} has advanced by the given number of seconds. */
	void sleep(double seconds) throws InterruptedException;

	/** Blocks until the latch opens, but for at most the given number of seconds. */
	default void await(CountDownLatch latch, double seconds) throws InterruptedException {
		latch.await((long) (seconds * 1e9), TimeUnit.NANOSECONDS);
	}
}
