package io.github.doubledutch.springboot;

import java.util.Map;

/** Gives the client the current trace. It keeps the optional tracing library out of the client's beans. */
interface TraceSource {
	/** Adds the headers of the calling thread's trace, if it has one. */
	void inject(Map<String, String> headers);
}
