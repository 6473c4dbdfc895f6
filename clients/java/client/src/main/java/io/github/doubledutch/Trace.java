package io.github.doubledutch;

import io.github.doubledutch.transport.Request;
import java.util.HashMap;
import java.util.Locale;
import java.util.Map;
import java.util.function.Consumer;
import java.util.regex.Pattern;

/**
 * The W3C Trace Context of one call of the application. It is captured in the caller's thread, because
 * tracers keep it in a thread-local variable, and some requests are sent by another thread.
 */
record Trace(Map<String, String> headers) {
	static final Trace NONE = new Trace(Map.of());

	/** A version, a trace ID, a span ID and flags. Later versions may add fields. */
	private static final Pattern PARENT =
			Pattern.compile("[0-9a-f]{2}-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2}(-[ -~]{0,456})?");
	/** Printable ASCII, up to the length that the standard asks to be passed on. */
	private static final Pattern STATE = Pattern.compile("[ -~]{1,512}");

	/**
	 * Asks the application for its current context. Invalid values are dropped, because tracing must
	 * never fail a request, such as a release.
	 *
	 * @param inject null if the application does not trace
	 */
	static Trace capture(Consumer<Map<String, String>> inject) {
		if (inject == null) return NONE;

		Map<String, String> headers = new HashMap<>();
		try {
			Map<String, String> injected = new HashMap<>();
			inject.accept(injected);
			injected.forEach((name, value) -> {
				if (value != null) headers.put(name.toLowerCase(Locale.ROOT), value);
			});
		} catch (RuntimeException e) {
			ApiClient.LOG.log(System.Logger.Level.WARNING, "traceContext threw an exception; the call is not traced", e);
			return NONE;
		}

		String parent = headers.getOrDefault("traceparent", "");
		String state = headers.getOrDefault("tracestate", "");
		if (!PARENT.matcher(parent).matches()) return NONE; // a state means nothing without its parent
		if (!STATE.matcher(state).matches()) return new Trace(Map.of("Traceparent", parent));
		return new Trace(Map.of("Traceparent", parent, "Tracestate", state));
	}

	/** Returns the request as a part of this trace. */
	Request addTo(Request request) {
		Request traced = request;
		for (Map.Entry<String, String> header : headers.entrySet()) traced = traced.with(header.getKey(), header.getValue());
		return traced;
	}
}
