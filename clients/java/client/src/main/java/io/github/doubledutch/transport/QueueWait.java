package io.github.doubledutch.transport;

import io.github.doubledutch.transport.ConnectionQueue.Ticket;

/**
 * One attempt's wait in a {@link ConnectionQueue}, and its timeout, which that wait extends. Times
 * are in seconds. Only the sending thread changes it, but any thread may call {@link #hasConnected}.
 *
 * <p>Time in a moving queue says nothing about the server. So the wait up to the queue's last
 * progress, the <i>queue delay</i>, does not count against the timeout. For example, an attempt
 * with a timeout of 3 s enters the queue at 0 s, and may stay until its <i>queue deadline</i> at
 * 15 s:
 *
 * <ul>
 * <li>If responses keep coming and it is admitted at 10 s, it times out at 13 s.
 * <li>If the server falls silent at 4 s, it times out at 7 s, whether it was admitted or not.
 * <li>If responses keep coming and it is still queued at 15 s, it {@linkplain #hasExpired expires}.
 * </ul>
 */
public final class QueueWait {
	private final double maxQueueDelay;
	private final Runnable onQueued;

	// Set by start.
	private Clock clock;
	private double queueDeadline;
	/** When the attempt times out, not counting the queue delay. */
	private double deadline;
	/** How long a request may go without a connection, not counting the queue delay. */
	private double connectTimeout;

	/** The latest ticket, or null. An attempt queues again after a broken connection or a 401. */
	private volatile Ticket ticket;
	/** The queue delay from before the latest ticket. */
	private volatile double earlierDelay;
	private double firstEnteredAt;
	private volatile double unsentFor;
	private volatile boolean mayBeSent;
	private volatile boolean hasExpired;

	/**
	 * @param maxQueueDelay how long the attempt may stay in a moving queue
	 * @param onQueued runs in the sending thread whenever the attempt has to wait
	 */
	public QueueWait(double maxQueueDelay, Runnable onQueued) {
		this.maxQueueDelay = maxQueueDelay;
		this.onQueued = onQueued;
	}

	/** Returns the wait of a request that is no part of a call, and so has only its timeout. */
	public static QueueWait within(double timeout) {
		return new QueueWait(timeout, () -> {});
	}

	/**
	 * Returns the queue delay so far, which extends the timeout. It does not include the time that
	 * the thread takes to wake up after its admission, which extends the timeout too.
	 */
	public double queueDelay() {
		return earlierDelay + (ticket == null ? 0 : ticket.queueDelay());
	}

	/**
	 * Returns how long after the start of the attempt its latest copy could be sent. A response belongs to
	 * that copy, so the validity of a lease counts from then.
	 */
	public double unsentFor() {
		return unsentFor;
	}

	/** Returns whether the request has entered a queue, and no copy of it has left. */
	public boolean isUnsent() {
		return ticket != null && !mayBeSent;
	}

	/** Returns whether the request has got a connection. */
	public boolean hasConnected() {
		return ticket != null && ticket.hasConnected();
	}

	/** Returns whether the attempt has failed because a moving queue was too long. */
	public boolean hasExpired() {
		return hasExpired;
	}

	/**
	 * Starts the timeouts. A second call, for the copy that follows a 401, keeps the queue deadline.
	 *
	 * @param setUpTime how long the attempt has already waited for the client itself, which counts
	 *     as queue delay. The first TLS configuration of a starved JVM takes seconds to create
	 */
	void start(Clock clock, double setUpTime, double timeout, double connectTimeout) {
		this.clock = clock;
		this.connectTimeout = connectTimeout;

		double now = clock.now();
		if (ticket == null) queueDeadline = now - setUpTime + maxQueueDelay;
		earlierDelay += setUpTime;
		deadline = now + timeout - queueDelay();
	}

	/** Waits until the ticket is admitted, and returns whether there is still time to send. */
	boolean awaitAdmission(Ticket next) throws InterruptedException {
		earlierDelay = queueDelay();
		if (ticket == null) firstEnteredAt = next.enteredAt;
		ticket = next;

		if (next.wasQueued()) {
			if (!awaitTurn()) return false;

			// A virtual thread may get a carrier much later. Without a queue, it would have sent by then.
			postpone(clock.now() - next.admittedAt());
			if (remaining() <= 0) return false;
		}

		if (next.wasQueued() || mayBeSent) unsentFor = clock.now() - firstEnteredAt;
		mayBeSent = true;
		return true;
	}

	/** Extends the timeouts by a time in which the sending thread could not run. */
	void postpone(double delay) {
		deadline += delay;
		connectTimeout += delay;
	}

	/** Returns true when the ticket is admitted, and false at the timeout or the queue deadline. */
	private boolean awaitTurn() throws InterruptedException {
		if (!ticket.isAdmitted()) onQueued.run();

		while (!ticket.isAdmitted()) {
			double untilTimeout = remaining();
			if (untilTimeout <= 0) return false;

			double untilQueueDeadline = queueDeadline - clock.now();
			if (untilQueueDeadline <= 0) {
				hasExpired = ticket.queueDelay() > 0; // otherwise, the server has been silent
				return false;
			}
			ticket.awaitAdmission(Math.min(untilTimeout, untilQueueDeadline));
		}
		return true;
	}

	/** Returns the time until the attempt times out. Ask again then, because it may have grown. */
	double remaining() {
		double end = deadline + queueDelay();

		// Without this, a long poll would take longer than others to leave a silent server.
		if (needsConnection()) {
			end = Math.min(end, ticket.enteredAt + ticket.queueDelay() + connectTimeout);
		}
		return end - clock.now();
	}

	boolean needsConnection() {
		return ticket.needsConnection();
	}
}
