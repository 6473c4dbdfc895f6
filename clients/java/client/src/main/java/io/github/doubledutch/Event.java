package io.github.doubledutch;

import io.github.doubledutch.wire.JsonObject;
import java.util.Map;

/**
 * Something that happened.
 *
 * @param kind one of those in the OpenAPI document, such as {@code granted}, {@code released} or {@code task_done}; new ones may come. After
 *     {@link #MISSED}, some events may be lacking: look at the present state, and go on
 * @param name of the lock or task
 * @param token the fencing token that it is about; 0 if there is none
 * @param more everything that the server said
 */
public record Event(String kind, String name, long token, Map<String, Object> more) {
	/** The kind that says that events were lost. */
	public static final String MISSED = "missed";

	static Event of(String kind, JsonObject data) {
		return new Event(kind, data.text("name"), data.integer("token"), data.all());
	}
}
