package io.github.doubledutch;

/**
 * How hard a request is tried. Times are seconds.
 *
 * @param patience how long to go on without an answer
 * @param tryTimeout how long one server may take before the next is asked
 * @param maxBackoff the longest pause between two rounds
 * @param poll how much longer a server may rightly take, since it waits for something; that does not count
 * @param window how long the caller waits for what it asks for, which bounds an outage of the servers, too; null: it does not matter
 */
record RetryPolicy(double patience, double tryTimeout, double maxBackoff, double poll, WaitWindow window) {
	static final double MAX_BACKOFF = 2;

	/** When the caller began to wait, and until when it does, by the clock. */
	record WaitWindow(double start, double deadline) {}

	RetryPolicy(double patience, double tryTimeout) {
		this(patience, tryTimeout, MAX_BACKOFF, 0, null);
	}

	RetryPolicy polling(double seconds, WaitWindow window) {
		return new RetryPolicy(patience, tryTimeout, maxBackoff, seconds, window);
	}
}
