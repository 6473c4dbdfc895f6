package io.github.doubledutch;

import io.github.doubledutch.transport.JsonObject;
import io.github.doubledutch.values.Names;
import java.util.List;
import java.util.Optional;
import java.util.stream.Collectors;

/** The lock is held by another client and the wait has ended. The request has left the queue. */
public final class HeldException extends RefusedException {
	private static final long serialVersionUID = 1;

	HeldException(Problem problem, List<String> names) {
		super(describe(problem.body(), names), problem);
	}

	/**
	 * Returns the holder, or the first of several. It is empty if the lock is in its lock delay, is
	 * only {@linkplain #blockedBy blocked}, or was free again by the time the server responded.
	 */
	public Optional<Holder> holder() {
		return problem()
				.map(problem -> problem.body().object("holder"))
				.filter(holder -> !holder.all().isEmpty())
				.map(Holder::of);
	}

	/** Returns what is in the way because of a subtree lock. */
	public Optional<Blocker> blockedBy() {
		return problem().flatMap(problem -> Blocker.in(problem.body()));
	}

	private static String describe(JsonObject json, List<String> names) {
		if (json.has("blocked_by")) return json.text("detail"); // the cause need not be a holder

		List<String> contended = json.has("name") ? List.of(json.text("name")) : names;
		String subject = (contended.size() > 1 ? "one of the locks " : "the lock ")
				+ contended.stream().map(Names::quote).collect(Collectors.joining(", "));

		if (json.has("holder")) {
			JsonObject holder = json.object("holder");
			String owner = holder.text("owner").isEmpty() ? "another client" : holder.text("owner");
			String reason = holder.text("metadata").isEmpty() ? "" : " (" + holder.text("metadata") + ")";
			long holderCount = json.integer("holder_count");
			String others = holderCount > 1 ? " and " + (holderCount - 1) + " more" : "";
			return subject + " is held by " + owner + reason + others;
		}

		if (json.has("blocked_for")) {
			return subject + " is blocked for another " + json.number("blocked_for")
					+ " s by the lock delay of its last holder";
		}
		if (json.has("per")) {
			return subject + " is rate limited for another " + json.number("expected_wait") + " s";
		}
		return subject + " has other waiters ahead in its queue";
	}
}
