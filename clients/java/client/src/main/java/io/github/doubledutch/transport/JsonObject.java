package io.github.doubledutch.transport;

import java.time.Instant;
import java.time.format.DateTimeParseException;
import java.util.List;
import java.util.Map;

/**
 * Typed access to a JSON object. A field that is missing or has an unexpected type reads as empty
 * or 0, so that responses of newer servers remain readable.
 */
public record JsonObject(Map<String, Object> all) {
	public static final JsonObject NONE = new JsonObject(Map.of());

	/** Parses an object. Returns {@link #NONE} if the text is not a JSON object. */
	public static JsonObject read(String text) {
		try {
			return of(Json.read(text));
		} catch (IllegalArgumentException e) {
			return NONE; // for example, a proxy's error page
		}
	}

	@SuppressWarnings("unchecked") // all maps from Json have string keys
	private static JsonObject of(Object value) {
		return value instanceof Map<?, ?> map ? new JsonObject((Map<String, Object>) map) : NONE;
	}

	public boolean has(String name) {
		return all.get(name) != null;
	}

	public String text(String name) {
		return all.get(name) instanceof String text ? text : "";
	}

	public double number(String name) {
		return all.get(name) instanceof Number number ? number.doubleValue() : 0;
	}

	public long integer(String name) {
		return (long) number(name);
	}

	public boolean flag(String name) {
		return Boolean.TRUE.equals(all.get(name));
	}

	public JsonObject object(String name) {
		return of(all.get(name));
	}

	/** Returns the elements of an array. An element that is not an object reads as an empty one. */
	public List<JsonObject> objects(String name) {
		return list(name).stream().map(JsonObject::of).toList();
	}

	public List<?> list(String name) {
		return all.get(name) instanceof List<?> list ? list : List.of();
	}

	/** Returns a timestamp, or null if it is missing or invalid. */
	public Instant time(String name) {
		try {
			return has(name) ? Instant.parse(text(name)) : null;
		} catch (DateTimeParseException e) {
			return null;
		}
	}
}
