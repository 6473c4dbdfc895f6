package io.github.doubledutch;

import io.github.doubledutch.transport.JsonObject;
import java.time.Duration;
import java.time.Instant;
import java.util.List;

/**
 * The public information about a holder of a lock.
 *
 * @param metadata the description that the holder attached
 * @param token the fencing token of the lease
 * @param permits the holder's permit numbers, if the lock is a semaphore
 * @param since when the lock was granted, by the cluster's wall clock
 * @param expiresIn the remaining TTL at the time of the response
 */
public record Holder(String owner, String metadata, boolean shared, long token,
		List<Integer> permits, Instant since, Duration expiresIn) {
	static Holder of(JsonObject json) {
		return new Holder(json.text("owner"), json.text("metadata"),
				json.text("mode").equals("shared"), json.integer("token"), permits(json),
				json.time("since"), Seconds.duration(json, "expires_in"));
	}

	static List<Integer> permits(JsonObject json) {
		return json.list("permits").stream().map(permit -> ((Number) permit).intValue()).toList();
	}
}
