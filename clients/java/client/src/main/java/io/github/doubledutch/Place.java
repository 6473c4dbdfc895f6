package io.github.doubledutch;

import io.github.doubledutch.wire.JsonObject;
import java.time.Duration;

/**
 * Where somebody who waits stands in the queue.
 *
 * @param position 1 is next
 * @param expectedWait a guess from earlier holds; zero if there is none
 */
public record Place(long position, long queueLength, Duration waited, Duration expectedWait) {
	static Place of(JsonObject m) {
		return new Place(m.integer("position"), m.integer("queue_length"), Seconds.duration(m, "waited"), Seconds.duration(m, "expected_wait"));
	}
}
