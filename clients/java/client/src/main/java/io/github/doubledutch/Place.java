package io.github.doubledutch;

import io.github.doubledutch.transport.JsonObject;
import java.time.Duration;

/**
 * A waiter's position in the queue.
 *
 * @param position the queue position; 1 is next
 * @param expectedWait an estimate based on earlier leases, or zero if there is none
 */
public record Place(long position, long queueLength, Duration waited, Duration expectedWait) {
	static Place of(JsonObject json) {
		return new Place(json.integer("position"), json.integer("queue_length"),
				Seconds.duration(json, "waited"), Seconds.duration(json, "expected_wait"));
	}
}
