package io.github.doubledutch;

import io.github.doubledutch.wire.JsonObject;
import java.util.List;
import java.util.Map;

/**
 * How a lock stands. Holders and waiters may be more than are listed: the counts are whole.
 *
 * @param more everything that the server said
 */
public record LockState(String name, boolean held, List<Holder> holders, long holderCount, List<Waiter> queue, long queueLength, Map<String, Object> more) {
	/**
	 * Who waits for a lock.
	 *
	 * @param position 1 is next
	 */
	public record Waiter(String owner, String metadata, long position) {}

	static LockState of(JsonObject m) {
		List<Waiter> queue = m.objects("queue").stream().map(w -> new Waiter(w.text("owner"), w.text("metadata"), w.integer("position"))).toList();
		return new LockState(m.text("name"), m.flag("held"), m.objects("holders").stream().map(Holder::of).toList(), m.integer("holder_count"), queue,
				m.integer("queue_length"), m.all());
	}
}
