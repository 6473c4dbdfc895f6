package io.github.doubledutch;

import io.github.doubledutch.wire.SystemClock;

/**
 * Until when something that expires may be believed in: when the last request that was acknowledged was <em>sent</em>, plus the lifetime that it
 * brought, less 1 % for clocks that run at different rates, less the margin. Once lost, it stays lost. Safe for concurrent use.
 */
final class Validity {
	private static final double DRIFT = 0.01;

	private final String description;
	private final double margin;
	// Guarded by this.
	private double sent;
	private double ttl;
	private LeaseLostException lost;
	private String lastError = "";

	Validity(String description, double margin, double sent, double ttl) {
		this.description = description;
		this.margin = margin;
		this.sent = sent;
		this.ttl = ttl;
	}

	/** Of something that lives as long as another one. */
	static Validity unlimited(String description) {
		return new Validity(description, 0, SystemClock.now(), Double.POSITIVE_INFINITY);
	}

	private double deadline() {
		return sent + ttl * (1 - DRIFT) - margin;
	}

	/** Returns the seconds that are left; 0 when it is lost. */
	synchronized double remaining() {
		return lost() == null ? Math.max(deadline() - SystemClock.now(), 0) : 0;
	}

	/** Returns why it is lost, or null. */
	synchronized LeaseLostException lost() {
		if (lost == null && SystemClock.now() >= deadline()) {
			lost = new LeaseLostException(description + " is lost: it was not renewed in time" + (lastError.isEmpty() ? "" : " (" + lastError + ")"), null);
		}
		return lost;
	}

	/** Returns when so great a part of the lifetime will have passed. */
	synchronized double after(double fraction) {
		return sent + ttl * fraction;
	}

	/** Notes a renewal. One that comes after the end does not bring it back, since somebody may have been told already. */
	synchronized void extend(double sentAt, double seconds) {
		if (lost() != null || sentAt <= sent) return;
		sent = sentAt;
		ttl = seconds;
		lastError = "";
	}

	/** Notes why a renewal failed. */
	synchronized void recordError(String reason) {
		lastError = reason;
	}

	/** Ends it at once. The first reason stays. */
	synchronized void lose(LeaseLostException reason) {
		if (lost == null) lost = reason;
	}

	/** Returns the exception for what a server said about it. */
	LeaseLostException lostBy(Problem problem) {
		return new LeaseLostException(description + " is lost: " + problem, problem);
	}
}
