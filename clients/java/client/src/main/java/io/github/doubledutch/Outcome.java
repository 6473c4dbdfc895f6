package io.github.doubledutch;

import io.github.doubledutch.transport.Reply;
import io.github.doubledutch.transport.Request;
import java.util.Set;

/** The class of an attempt's result, as docs/contribute/client-rules.md defines it. */
enum Outcome {
	SUCCESS,
	/** A retry may succeed. */
	TEMPORARY,
	/** The server rejected the credential, which may be in the middle of a rotation. */
	DENIED,
	/** The server rejected the client certificate in the TLS handshake. */
	CERTIFICATE_REJECTED,
	/** A retry would be rejected too. */
	FINAL,
	/** Something else responded: the address is wrong, or a proxy has no route for the moment. */
	FOREIGN;

	private static final Set<Integer> TEMPORARY_STATUSES = Set.of(408, 425, 429);
	private static final Set<Integer> TOO_LARGE_STATUSES = Set.of(413, 414, 431);
	private static final Set<String> DENIED_CODES = Set.of("unauthorized", "forbidden");

	/** @param problem the error in the reply, or null if it is not an error response */
	static Outcome of(Request request, Reply reply, Problem problem) {
		if (reply instanceof Reply.Failed failed && failed.certificateRejected()) {
			return CERTIFICATE_REJECTED;
		}
		if (reply instanceof Reply.Failed failed) return failed.permanent() ? FOREIGN : TEMPORARY;
		if (problem == null) return request.accepts((Reply.Received) reply) ? SUCCESS : TEMPORARY;

		int status = problem.status();
		if (TEMPORARY_STATUSES.contains(status) || (status >= 500 && status != 501)) return TEMPORARY;
		if (DENIED_CODES.contains(problem.code())) return DENIED;
		return (problem.code().isEmpty() && !TOO_LARGE_STATUSES.contains(status)) ? FOREIGN : FINAL;
	}
}
