package io.github.doubledutch;

/**
 * Tracks how long the client may treat a lease as valid. Safe for concurrent use.
 *
 * <p>The deadline is the time at which the last acknowledged request was <em>sent</em>, plus the
 * TTL that it returned, minus 1% for clock drift, minus the safety margin. It therefore never lies
 * after the server's deadline. Once the lease is lost, it stays lost.
 */
final class Validity {
	private static final double DRIFT = 0.01;

	private final ClientContext context;
	private final String description;
	// Guarded by this.
	private double sent;
	private double ttl = Double.POSITIVE_INFINITY;
	private LeaseLostException lost;
	private String lastError = "";

	/** Creates a validity without a deadline, for a lease that expires with its session. */
	Validity(ClientContext context, String description) {
		this.context = context;
		this.description = description;
	}

	/** Creates the validity that a grant or a renewal guarantees. */
	Validity(ClientContext context, String description, Response response) {
		this(context, description);
		sent = response.sent();
		ttl = response.body().number("expires_in");
	}

	private double deadline(double start, double seconds) {
		return start + seconds * (1 - DRIFT) - context.settings().marginOf(seconds);
	}

	/** Returns the remaining seconds, or 0 if the lease is lost. */
	synchronized double remaining() {
		return lost() == null ? Math.max(deadline(sent, ttl) - context.clock().now(), 0) : 0;
	}

	/** Returns why the lease is lost, or null if it is valid. */
	synchronized LeaseLostException lost() {
		if (lost == null && context.clock().now() >= deadline(sent, ttl)) {
			String cause = lastError.isEmpty() ? "" : " (" + lastError + ")";
			lost = new LeaseLostException(description + " is lost: it was not renewed in time" + cause, null);
		}
		return lost;
	}

	/** Returns the clock time at which the given fraction of the TTL will have passed. */
	synchronized double after(double fraction) {
		return sent + ttl * fraction;
	}

	/**
	 * Records a renewal. It cannot revive a lost lease, whose loss may already have been reported.
	 */
	synchronized void extend(double sentAt, double seconds) {
		if (lost() != null || sentAt < sent) return;
		sent = sentAt;
		ttl = seconds;
		lastError = "";
	}

	/** Moves the deadline forward, if necessary, for a request that sets this TTL from now on. */
	synchronized void shorten(double seconds) {
		double now = context.clock().now();
		if (deadline(now, seconds) < deadline(sent, ttl)) extend(now, seconds);
	}

	/** Records why a renewal failed, for the message of a later loss. */
	synchronized void recordError(String reason) {
		lastError = reason;
	}

	/** Marks the lease as lost. The first reason wins. */
	synchronized void lose(LeaseLostException reason) {
		if (lost == null) lost = reason;
	}

	/** Returns the exception for a loss that the server reported. */
	LeaseLostException lostBy(Problem problem) {
		return new LeaseLostException(description + " is lost: " + problem, problem);
	}

	@Override
	public String toString() {
		return description;
	}
}
