package io.github.doubledutch;

/**
 * How long and how often a request is retried. Times are in seconds.
 *
 * @param retryTimeout how long to keep retrying
 * @param tryTimeout how long one server may take before the next is tried
 * @param maxBackoff the longest delay between two rounds
 * @param poll how long the server may hold the first attempt as a long poll, on top of both
 *     timeouts
 * @param window the caller's wait for the lock, which also limits retries; may be null
 * @param authRetryTimeout how long to retry a rejected credential, which may be in the middle of a
 *     rotation. It is positive exactly if the operation {@linkplain #isEstablished is established}
 * @param doublingTime for how long each timeout doubles the try timeout; see {@link #withDoubling}
 */
record RetryPolicy(double retryTimeout, double tryTimeout, double maxBackoff, double poll,
		WaitWindow window, double authRetryTimeout, double doublingTime) {
	static final double MAX_BACKOFF = 2;

	/**
	 * The clock times at which a wait started and ends.
	 *
	 * @param isTry whether it is a try-lock of a client without an explicit retry timeout
	 */
	record WaitWindow(double start, double deadline, boolean isTry) {}

	RetryPolicy(double retryTimeout, double tryTimeout, double maxBackoff, double poll, WaitWindow window,
			double authRetryTimeout) {
		this(retryTimeout, tryTimeout, maxBackoff, poll, window, authRetryTimeout, 0);
	}

	RetryPolicy(double retryTimeout, double tryTimeout) {
		this(retryTimeout, tryTimeout, MAX_BACKOFF, 0, null, 0);
	}

	/** Returns the policy for a call that fails fast, as a try-lock does by default. */
	static RetryPolicy failingFast(double tryTimeout, double now) {
		WaitWindow noWait = new WaitWindow(now, now, false);
		return new RetryPolicy(Double.POSITIVE_INFINITY, tryTimeout, MAX_BACKOFF, 0, noWait, 0);
	}

	RetryPolicy withRetryTimeout(double seconds) {
		return new RetryPolicy(seconds, tryTimeout, maxBackoff, poll, window, authRetryTimeout, doublingTime);
	}

	/**
	 * Returns the policy for a task's start or report, whose failure costs an attempt or repeats finished
	 * work. The servers may be slow rather than silent, so each timeout doubles the try timeout. That
	 * lasts for the retry timeout that this policy has now, even if it gets a longer one later.
	 */
	RetryPolicy withDoubling() {
		return new RetryPolicy(retryTimeout, tryTimeout, maxBackoff, poll, window, authRetryTimeout, retryTimeout);
	}

	/** Returns whether the server has accepted the operation, as it has a lease or a queued waiter. */
	boolean isEstablished() {
		return authRetryTimeout > 0;
	}

	/** Returns the policy for an operation that the server has accepted, and that has this TTL. */
	RetryPolicy established(double ttl) {
		return new RetryPolicy(retryTimeout, tryTimeout, maxBackoff, poll, window, ttl, doublingTime);
	}
}
