package io.github.doubledutch;

import io.github.doubledutch.transport.JsonObject;
import java.time.Duration;
import java.time.Instant;

/**
 * Another client's request that the holder finish its work and release the lock. The holder is free
 * to ignore it.
 *
 * @param since when the request was made, by the cluster's wall clock
 * @param within how long the requester is willing to wait, counted from {@code since}
 */
public record Ask(String owner, String reason, Instant since, Duration within) {
	static Ask of(JsonObject json) {
		return new Ask(json.text("owner"), json.text("reason"), json.time("since"),
				Seconds.duration(json, "within"));
	}
}
