package io.github.doubledutch;

import io.github.doubledutch.transport.JsonObject;
import java.util.Optional;

/**
 * Another lock's lease, waiter or lock delay that blocks a request. That lock is a subtree lock
 * above the requested name, or a lock below a requested subtree. All components are empty if the
 * client has no permission to read it.
 *
 * @param name the other lock
 * @param token the fencing token of a lease; 0 for a waiter or a lock delay
 * @param queued whether the owner is a waiter that has queued earlier
 */
public record Blocker(String name, String owner, long token, boolean queued) {
	/** Returns the blocker that a lock, a waiter or an error response names. */
	static Optional<Blocker> in(JsonObject json) {
		if (!json.has("blocked_by")) return Optional.empty();
		JsonObject blocker = json.object("blocked_by");
		return Optional.of(new Blocker(blocker.text("name"), blocker.text("owner"),
				blocker.integer("token"), blocker.flag("queued")));
	}
}
