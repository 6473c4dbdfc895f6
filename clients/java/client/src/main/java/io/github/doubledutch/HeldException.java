package io.github.doubledutch;

import io.github.doubledutch.values.Names;
import io.github.doubledutch.wire.JsonObject;
import java.util.List;
import java.util.Optional;
import java.util.stream.Collectors;

/** Others hold the lock, and the wait, if any, ran out. You hold nothing, and have no place in the queue. */
public final class HeldException extends RefusedException {
	private static final long serialVersionUID = 1;

	HeldException(Problem problem, List<String> names) {
		super(describe(problem.body(), names), problem);
	}

	/** Returns who holds the lock, the first of several. It is empty if the lock is blocked, or was free again when the server answered. */
	public Optional<Holder> holder() {
		return problem().map(problem -> problem.body().object("holder")).filter(holder -> !holder.all().isEmpty()).map(Holder::of);
	}

	private static String describe(JsonObject m, List<String> names) {
		List<String> contended = m.has("name") ? List.of(m.text("name")) : names;
		String what = (contended.size() > 1 ? "one of the locks " : "the lock ") + contended.stream().map(Names::quote).collect(Collectors.joining(", "));
		if (m.has("holder")) {
			JsonObject holder = m.object("holder");
			String owner = holder.text("owner").isEmpty() ? "somebody" : holder.text("owner");
			String reason = holder.text("metadata").isEmpty() ? "" : " (" + holder.text("metadata") + ")";
			return what + " is held by " + owner + reason + (m.integer("holder_count") > 1 ? " and " + (m.integer("holder_count") - 1) + " more" : "");
		}
		if (m.has("blocked_for")) return what + " is blocked for another " + m.number("blocked_for") + " s by the lock delay of its last holder";
		if (m.has("per")) return what + " has enough permits again in " + m.number("expected_wait") + " s";
		return what + " is wanted by others who came before";
	}
}
