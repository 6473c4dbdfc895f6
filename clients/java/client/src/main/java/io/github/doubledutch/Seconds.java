package io.github.doubledutch;

import io.github.doubledutch.transport.JsonObject;
import java.time.Duration;

/** Converts between {@link Duration} and seconds, the unit of the API. */
final class Seconds {
	private Seconds() {}

	/** Converts a duration that must not be negative. {@code name} labels it in the error. */
	static double of(String name, Duration duration) {
		if (duration.isNegative()) {
			throw new IllegalArgumentException(name + " must not be negative, but is " + duration);
		}
		return duration.getSeconds() + duration.getNano() / 1e9;
	}

	/** Converts a duration that must be positive. */
	static double positive(String name, Duration duration) {
		if (duration.isZero()) throw new IllegalArgumentException(name + " must be greater than zero");
		return of(name, duration);
	}

	static Duration duration(double seconds) {
		return Duration.ofNanos((long) (Math.min(seconds, 9e9) * 1e9));
	}

	static Duration duration(JsonObject json, String name) {
		return duration(json.number(name));
	}
}
