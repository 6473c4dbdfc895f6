package io.github.doubledutch;

import io.github.doubledutch.wire.JsonObject;
import java.time.Duration;
import java.time.Instant;

/**
 * What somebody who wants the lock asks of its holder: finish what you can, and release. It is a request, not an order.
 *
 * @param since when it was asked, by the calendar of the cluster
 * @param within how much time is given, counted from {@code since}
 */
public record Ask(String owner, String reason, Instant since, Duration within) {
	static Ask of(JsonObject m) {
		return new Ask(m.text("owner"), m.text("reason"), m.time("since"), Seconds.duration(m, "within"));
	}
}
