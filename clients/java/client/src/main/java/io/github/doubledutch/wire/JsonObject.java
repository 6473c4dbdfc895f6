package io.github.doubledutch.wire;

import java.time.Instant;
import java.time.format.DateTimeParseException;
import java.util.List;
import java.util.Map;

/** The members of a JSON object. One that is missing, or of another kind than expected, is empty or 0: a newer server may have changed it. */
public record JsonObject(Map<String, Object> all) {
	public static final JsonObject NONE = new JsonObject(Map.of());

	/** Reads an object, and returns {@link #NONE} if the text is none. */
	public static JsonObject read(String text) {
		try {
			return of(Json.read(text));
		} catch (IllegalArgumentException e) {
			return NONE; // a page of a proxy, say
		}
	}

	@SuppressWarnings("unchecked") // Json makes no other maps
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

	/** Returns the elements of an array; those that are no objects have no members. */
	public List<JsonObject> objects(String name) {
		return list(name).stream().map(JsonObject::of).toList();
	}

	public List<?> list(String name) {
		return all.get(name) instanceof List<?> list ? list : List.of();
	}

	/** Returns a time, or null. */
	public Instant time(String name) {
		try {
			return has(name) ? Instant.parse(text(name)) : null;
		} catch (DateTimeParseException e) {
			return null;
		}
	}
}
