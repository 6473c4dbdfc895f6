package io.github.doubledutch.wire;

import java.util.LinkedHashMap;
import java.util.Map;

/**
 * A request, to whichever server. It must be harmless to repeat.
 *
 * @param body what is sent as JSON, or null. Members that are null are left out
 * @param headers they may hold secrets
 */
public record Request(String method, String path, Map<String, ?> body, Map<String, String> headers) {
	public static Request get(String path) {
		return new Request("GET", path, null, Map.of());
	}

	public static Request post(String path, Map<String, ?> body) {
		Map<String, Object> fields = new LinkedHashMap<>(body);
		fields.values().removeIf(value -> value == null);
		return new Request("POST", path, fields, Map.of());
	}

	public static Request delete(String path) {
		return new Request("DELETE", path, null, Map.of());
	}

	/** Returns the request with another header. */
	public Request with(String header, String value) {
		Map<String, String> more = new LinkedHashMap<>(headers);
		more.put(header, value);
		return new Request(method, path, body, more);
	}

	/** Whether a successful answer goes on and on. */
	boolean isStream() {
		return path.contains("/events");
	}

	/** Does not tell secrets. */
	@Override
	public String toString() {
		return method + " " + path;
	}
}
