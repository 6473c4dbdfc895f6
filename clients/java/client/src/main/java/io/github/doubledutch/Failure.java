package io.github.doubledutch;

import io.github.doubledutch.transport.NetworkErrors;
import io.github.doubledutch.transport.Reply;
import io.github.doubledutch.values.Endpoint;
import java.util.Set;

/**
 * A failed attempt.
 *
 * @param problem the error response, or null
 * @param clusterWide whether {@code retryAfter} applies to all servers and not only to this one
 * @param reachable whether the server accepted the connection
 */
record Failure(Outcome outcome, String reason, Problem problem, boolean mayHaveApplied,
		double retryAfter, boolean clusterWide, boolean reachable) {
	/**
	 * Caps Retry-After, in seconds, at the length of a long poll. A proxy may ask for a delay that
	 * would cost a waiter its position.
	 */
	private static final double MAX_RETRY_AFTER = 5;

	/** Error codes that mean the request had no effect. */
	private static final Set<String> NO_EFFECT_CODES = Set.of(
			"unavailable", "overloaded", "slot_passed", "disk_full", "body_timeout", "share_used",
			"too_fast", "too_much_text");
	/**
	 * Starts the codes for a server limit, such as too_many_locks. Those requests had no effect
	 * either.
	 */
	private static final String SERVER_LIMIT_PREFIX = "too_many_";

	static Failure of(Endpoint server, Reply reply, Problem problem, Outcome outcome) {
		if (reply instanceof Reply.Failed failed) {
			return new Failure(outcome, failed.reason(), null, failed.sent(), 0, false, failed.sent());
		}

		Reply.Received received = (Reply.Received) reply;
		if (problem == null) {
			return new Failure(outcome, NetworkErrors.notDoubleDutch(server, received),
					null, true, 0, false, true);
		}

		boolean hadNoEffect = outcome != Outcome.TEMPORARY || NO_EFFECT_CODES.contains(problem.code())
				|| problem.code().startsWith(SERVER_LIMIT_PREFIX);
		boolean clusterWide = received.status() == 429 || received.status() == 507;
		double retryAfter = Math.min(received.retryAfter(), MAX_RETRY_AFTER);
		return new Failure(outcome, problem.toString(), problem, !hadNoEffect, retryAfter,
				clusterWide, true);
	}
}
