package io.github.doubledutch;

import java.util.concurrent.ThreadLocalRandom;

/**
 * When the {@link Keeper} sends one lease. The keeper's monitor guards it. Times are in seconds.
 *
 * <p>A lease has two times:
 *
 * <ul>
 * <li>Its <i>pause</i> is a third of its TTL from when its last successful request was sent.
 * <li>Its <i>wait</i> is its patience from when its last request was sent. A failure of that request
 *     replaces the wait with a shorter one. The {@link Progress} of its round restarts the wait.
 * </ul>
 *
 * <p>It is due when both are over. But from a request until the next success, only the wait counts,
 * because the lease may have been sent before the end of its pause.
 *
 * <p>For example, a lease has 20 s left when it is due, and the try timeout is 3 s. If no response
 * arrives, it is sent after 0, 3, 6, 9, 11.75 and 13.8 s, and in the end every 1.5 s.
 */
final class KeeperSchedule {
	/**
	 * The latest time for a lease's first renewal, which shows the server that the holder renews. Its
	 * findings would otherwise report the holder of a long TTL.
	 */
	private static final double MAX_FIRST_PAUSE = 10;
	/** The share by which a pause may be shortened, so that clients drift apart. */
	private static final double MAX_JITTER = 0.1;
	/** The share of its pause and its wait after which a lease joins another's request. */
	private static final double JOIN_SHARE = 0.75;

	/**
	 * When a request that was sent together with an open one last renewed something. The node is then
	 * working through that round, and sending the open request's leases again would only slow it.
	 */
	static final class Progress {
		double at = Double.NEGATIVE_INFINITY;
	}

	final Renewer lease;
	/** At the latest step. */
	double timeLeft;
	/** The length of its element in a request, or 0 until it is first sent. */
	int bytes;

	// Its last request.
	private double sent;
	private double patience;
	/** The lease's term at that time, or null before the first request. */
	private Validity.Term termWhenSent;

	private double waitsSince = Double.NEGATIVE_INFINITY;
	private double wait;
	private Progress progress = new Progress();
	/** The latest restart of its wait, which leaves the next request at least one try timeout. */
	private double latestRestart;

	KeeperSchedule(Renewer lease) {
		this.lease = lease;
	}

	/** Returns a factor for the pauses. All leases share it, so that they stay together. */
	static double drawJitter() {
		return 1 - MAX_JITTER * ThreadLocalRandom.current().nextDouble();
	}

	/** Returns when the lease needs a request. */
	double dueAt(double jitter) {
		return after(1, jitter);
	}

	/** Returns from when the lease is added to a request that another lease needs. */
	double joinsAt(double jitter) {
		return after(JOIN_SHARE, jitter);
	}

	/** Returns when the given share of the pause and of the wait is over. */
	private double after(double share, double jitter) {
		Validity.Term term = lease.validity.term();
		double waitStart = Math.max(waitsSince, Math.min(progress.at, latestRestart));
		// The limit matters only if the application has shortened the TTL during the wait.
		double waitEnd = waitStart + share * Math.min(wait, term.ttl() / 4);
		return term == termWhenSent ? waitEnd : Math.max(pauseEnd(share * jitter), waitEnd);
	}

	/** Returns when the given share of the pause is over. This method needs no monitor. */
	double pauseEnd(double share) {
		Validity.Term term = lease.validity.term();
		double pause = term.isRenewal() ? term.ttl() / 3 : Math.min(term.ttl() / 3, MAX_FIRST_PAUSE);
		return term.start() + share * pause;
	}

	/** Makes the lease due again after its patience, unless a response renews it. Returns the patience. */
	double recordSent(double now, double tryTimeout, Progress requestProgress) {
		sent = now;
		termWhenSent = lease.validity.term();
		patience = Math.min(Math.max(timeLeft / 4, termWhenSent.ttl() / 20), tryTimeout);
		waitsSince = now;
		wait = patience;
		progress = requestProgress;
		latestRestart = now + timeLeft - 2 * tryTimeout;
		return patience;
	}

	/**
	 * Makes the lease due after the given wait, or after half its patience if that is less. It does
	 * nothing if the lease has been in a later request than the one that was sent at {@code requestSent}.
	 */
	void retrySoon(double requestSent, double now, double shorterWait) {
		if (sent != requestSent) return;

		waitsSince = now;
		wait = Math.min(shorterWait, patience / 2);
	}
}
