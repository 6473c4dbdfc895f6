package io.github.doubledutch.ddtest;

import java.util.regex.Pattern;

/** A kind of request, by which a {@link Plan} selects the requests to disturb. */
public enum Call {
	/** Every request. */
	ANY(".*"),
	/** An acquire of one or several locks. */
	ACQUIRE("POST /v1/locks(/[^/]+)?"),
	/**
	 * A renewal of a lease, a session or a task claim. One request can renew several. If a fault is
	 * for the name of only some, those get the result {@code unavailable} without triggering it, and
	 * the client then sends them alone. A fault for one lease therefore never harms another.
	 */
	RENEW("POST /v1/(((locks|sessions|tasks)/[^/]+|holds)/)?renew"),
	/** A release of a lease, a queue position or a session. */
	RELEASE("DELETE /v1/(holds|(locks|sessions)/[^/]+)"),
	/** A request to claim a task. */
	CLAIM("POST /v1/tasks/[^/]+"),
	/** A report that an attempt at a task has completed or failed. */
	REPORT("POST /v1/tasks/[^/]+/(complete|fail)");

	private final Pattern pattern;

	Call(String pattern) {
		this.pattern = Pattern.compile(pattern);
	}

	boolean matches(Exchange exchange) {
		return pattern.matcher(exchange.method() + " " + exchange.path()).matches();
	}
}
