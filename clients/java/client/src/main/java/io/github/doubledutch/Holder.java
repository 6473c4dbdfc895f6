package io.github.doubledutch;

import io.github.doubledutch.wire.JsonObject;
import java.time.Duration;
import java.time.Instant;
import java.util.List;

/**
 * Who holds a lock, as everybody may see it.
 *
 * @param metadata why, in words of the holder
 * @param token the fencing token of the hold
 * @param permits of a semaphore, the numbers that the holder has
 * @param since by the calendar of the cluster
 * @param expiresIn what was left when the server answered
 */
public record Holder(String owner, String metadata, boolean shared, long token, List<Integer> permits, Instant since, Duration expiresIn) {
	static Holder of(JsonObject m) {
		return new Holder(m.text("owner"), m.text("metadata"), m.text("mode").equals("shared"), m.integer("token"), permits(m), m.time("since"),
				Seconds.duration(m, "expires_in"));
	}

	static List<Integer> permits(JsonObject m) {
		return m.list("permits").stream().map(permit -> ((Number) permit).intValue()).toList();
	}
}
