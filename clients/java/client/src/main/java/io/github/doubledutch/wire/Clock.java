package io.github.doubledutch.wire;

/** The source of time for leases, deadlines and backoff. Tests replace it. */
public interface Clock {
	/** The real clock. */
	Clock SYSTEM = new SystemClock();

	/** Returns monotonic time in seconds since an arbitrary origin. */
	double now();

	/** Blocks until {@link #now} has advanced by the given number of seconds. */
	void sleep(double seconds) throws InterruptedException;
}
