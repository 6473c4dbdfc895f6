package io.github.doubledutch;

import io.github.doubledutch.transport.JsonObject;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/**
 * The state of a lock. The lists of holders and waiters may be truncated; the counts are exact.
 *
 * @param more all fields that the server sent
 */
public record LockState(String name, boolean held, List<Holder> holders, long holderCount,
		List<Waiter> queue, long queueLength, Map<String, Object> more) {
	/**
	 * A client in the lock's queue.
	 *
	 * @param position the queue position; 1 is next
	 */
	public record Waiter(String owner, String metadata, long position) {}

	/** Returns whether the lock is in use as a subtree lock. */
	public boolean tree() {
		return new JsonObject(more).flag("tree");
	}

	/**
	 * Returns what would block a new exclusive request because of a subtree lock. A lock can be
	 * blocked without being {@link #held}.
	 */
	public Optional<Blocker> blockedBy() {
		return Blocker.in(new JsonObject(more));
	}

	/** Returns the head start that is in effect for a waiter in {@link #queue}, or zero. */
	public Duration headStart(Waiter waiter) {
		int index = queue.indexOf(waiter);
		List<JsonObject> waiters = new JsonObject(more).objects("queue");
		return index >= 0 && index < waiters.size()
				? Seconds.duration(waiters.get(index), "head_start")
				: Duration.ZERO;
	}

	/** Returns the force-release of a holder in {@link #holders}, if its lease is stopping. */
	public Optional<Stop> stopping(Holder holder) {
		return new JsonObject(more).objects("holders").stream()
				.filter(json -> json.integer("token") == holder.token() && json.has("stopping"))
				.map(json -> json.object("stopping"))
				.map(stop -> new Stop(stop.text("by"), stop.text("reason")))
				.findFirst();
	}

	static LockState of(JsonObject json) {
		List<Waiter> queue = json.objects("queue").stream()
				.map(waiter ->
						new Waiter(waiter.text("owner"), waiter.text("metadata"), waiter.integer("position")))
				.toList();
		return new LockState(json.text("name"), json.flag("held"),
				json.objects("holders").stream().map(Holder::of).toList(), json.integer("holder_count"),
				queue, json.integer("queue_length"), json.all());
	}
}
