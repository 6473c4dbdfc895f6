package io.github.doubledutch;

import io.github.doubledutch.transport.JsonObject;
import java.util.Map;

/**
 * A change to a lock or a task.
 *
 * @param kind an event type from the OpenAPI document, such as {@code granted}, {@code released} or
 *     {@code task_done}; newer servers may add types
 * @param name the name of the lock or task
 * @param token the fencing token concerned, or 0
 * @param more all fields that the server sent
 */
public record Event(String kind, String name, long token, Map<String, Object> more) {
	/** The kind that signals a gap in the stream. Read the current state, then continue. */
	public static final String MISSED = "missed";

	static Event of(String kind, JsonObject data) {
		return new Event(kind, data.text("name"), data.integer("token"), data.all());
	}
}
