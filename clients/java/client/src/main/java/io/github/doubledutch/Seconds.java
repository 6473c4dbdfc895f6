package io.github.doubledutch;

import io.github.doubledutch.wire.JsonObject;
import java.time.Duration;

/** Durations, as the API writes them. */
final class Seconds {
	private Seconds() {}

	/** Returns the seconds of a duration, which must not be negative. */
	static double of(String what, Duration duration) {
		if (duration.isNegative()) throw new IllegalArgumentException(what + " must not be negative, and not " + duration);
		return duration.getSeconds() + duration.getNano() / 1e9;
	}

	/** The same for what must not be zero either. */
	static double positive(String what, Duration duration) {
		if (duration.isZero()) throw new IllegalArgumentException(what + " must be greater than zero");
		return of(what, duration);
	}

	static Duration duration(double seconds) {
		return Duration.ofNanos((long) (Math.min(seconds, 9e9) * 1e9));
	}

	static Duration duration(JsonObject m, String name) {
		return duration(m.number(name));
	}
}
