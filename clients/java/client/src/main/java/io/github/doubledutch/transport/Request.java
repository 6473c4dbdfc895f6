package io.github.doubledutch.transport;

import java.util.LinkedHashMap;
import java.util.Map;
import java.util.function.Predicate;

/**
 * An idempotent API request that can be sent to any server.
 *
 * @param body the fields of the JSON body, or null for no body
 * @param headers request headers, which may contain secrets
 * @param accept recognizes this route's 2xx body, to tell it from a proxy's page; null if the route
 *     returns an event stream
 * @param lane how urgently it needs a connection
 */
public record Request(String method, String path, Map<String, ?> body,
		Map<String, String> headers, Predicate<JsonObject> accept, Lane lane) {
	static final String EVENT_STREAM = "text/event-stream";

	public static Request get(String path, Predicate<JsonObject> accept) {
		return new Request("GET", path, null, Map.of(), accept, Lane.OTHER);
	}

	/** Returns a POST request. Fields whose value is null are omitted. */
	public static Request post(String path, Map<String, ?> body, Predicate<JsonObject> accept) {
		Map<String, Object> fields = new LinkedHashMap<>(body);
		fields.values().removeIf(value -> value == null);
		return new Request("POST", path, fields, Map.of(), accept, Lane.OTHER);
	}

	/** Returns a DELETE request, which in this API is always a release. */
	public static Request delete(String path, Predicate<JsonObject> accept) {
		return new Request("DELETE", path, null, Map.of(), accept, Lane.RELEASE);
	}

	/** Returns a request for server-sent events. */
	public static Request stream(String path) {
		return get(path, null).with("Accept", EVENT_STREAM);
	}

	/** Returns an {@code accept} that requires the body to have the given field. */
	public static Predicate<JsonObject> hasField(String name) {
		return body -> body.has(name);
	}

	/** Returns a copy of the request with an additional header. */
	public Request with(String header, String value) {
		Map<String, String> more = new LinkedHashMap<>(headers);
		more.put(header, value);
		return new Request(method, path, body, more, accept, lane);
	}

	/** Returns a copy of the request for another lane. */
	public Request inLane(Lane other) {
		return new Request(method, path, body, headers, accept, other);
	}

	/** Returns a copy of a long poll with another length, in seconds. */
	public Request withPoll(double poll) {
		Map<String, Object> fields = new LinkedHashMap<>(body);
		fields.put("poll", poll);
		return new Request(method, path, fields, headers, accept, lane);
	}

	/** Returns whether a 2xx response is the one that DoubleDutch sends for this request. */
	public boolean accepts(Reply.Received response) {
		return isStream() ? response.stream() != null : accept.test(response.body());
	}

	boolean isLongPoll() {
		return body != null && body.containsKey("poll");
	}

	boolean isStream() {
		return accept == null;
	}

	/** Omits the headers and the body, which may contain secrets. */
	@Override
	public String toString() {
		return method + " " + path;
	}
}
