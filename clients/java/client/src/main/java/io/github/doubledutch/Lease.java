package io.github.doubledutch;

import io.github.doubledutch.values.Names;
import io.github.doubledutch.wire.JsonObject;
import io.github.doubledutch.wire.Request;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;
import java.util.stream.Collectors;

/** A lock, or a set of locks, that is held. */
public final class Lease extends Kept implements AutoCloseable {
	/** So many permits a rate has at most. */
	private static final int MAX_USED = 1_000_000_000;

	private final List<String> names;
	private final String key;
	private final JsonObject grant;
	private final String renewal;
	/** What releases it. The last one says nothing of what was used: others must not wait for the lock because that is refused. */
	private volatile List<Request> releases;

	Lease(ClientContext context, Target target, Acquisition.Grant granted, Session session) {
		super(context, describe(target.names()), granted.validity() == null ? Validity.unlimited(describe(target.names())) : granted.validity(), session, target.renewal(),
				Map.of("key", granted.key()));
		// Of a pool, the answer tells which locks it is about.
		names = granted.body().has("names") ? granted.body().objects("names").stream().map(lock -> lock.text("name")).toList() : target.names();
		releases = List.of(Acquisition.release(granted.key()));
		key = granted.key();
		grant = granted.body();
		renewal = target.renewal();
	}

	private static String describe(List<String> names) {
		return "the lock " + names.stream().map(Names::quote).collect(Collectors.joining(", "));
	}

	/** Returns the name of the lock; of a set, the first. */
	public String name() {
		return names.get(0);
	}

	/** Returns the names of all locks of the lease. */
	public List<String> names() {
		return names;
	}

	/**
	 * Returns the fencing token. It is greater than that of every grant before, over all locks. Send it with every write to what the lock protects, and
	 * have that refuse tokens older than the newest it has seen: nothing else helps against a program that was paused. It is no secret.
	 */
	public long token() {
		return grant.integer("token");
	}

	/** Returns the secret that proves the hold. Whoever has it can renew and release the lock. */
	public String key() {
		return key;
	}

	/**
	 * Returns the numbers of the permits that the lease has of a semaphore, from 1 on. No other holder has them, so that they can choose a GPU or a
	 * port. The list is empty if the lock is no semaphore, or if the lease has more than 1,000 permits. Of a set, see {@link #permits(String)}.
	 */
	public List<Integer> permits() {
		return permits(name());
	}

	/** The same for one lock of a set. */
	public List<Integer> permits(String name) {
		if (!grant.has("names")) return Holder.permits(grant);
		return grant.objects("names").stream().filter(lock -> lock.text("name").equals(name)).findFirst().map(Holder::permits).orElse(List.of());
	}

	/**
	 * Says how many permits of a rate were really used (see {@link LockRequest#per}), which counts from {@link #close} on. What is left comes back at once,
	 * and what is more is taken, too.
	 *
	 * @throws IllegalArgumentException if no rate has so many
	 */
	public void used(int permits) {
		if (permits < 0 || permits > MAX_USED) throw new IllegalArgumentException("used takes a number from 0 to " + MAX_USED + ", and not " + permits);
		Request withUsage = Request.delete("/v1/locks/" + Names.segment(name()) + "?used=" + permits).with("Lock-Key", key);
		releases = List.of(withUsage, Acquisition.release(key));
	}

	/** Has {@code listener} called, in another thread, when somebody asks the holder to make way. */
	public void onAsked(Consumer<Ask> listener) {
		renewer.onAsked(listener);
	}

	/**
	 * Gives the lease another lifetime, which begins now.
	 *
	 * @throws LeaseLostException if it was lost
	 */
	public void renew(Duration ttl) {
		check();
		Map<String, Object> body = new HashMap<>(Map.of("key", key, "ttl", Seconds.positive("ttl", ttl)));
		ClientContext.interruptibly(() -> renewer.renewNow(body));
		check();
	}

	/**
	 * Gives the lock to the first waiter of the given owner, before all others. What the lock protects must have come to rest before: the successor may
	 * be at work when this returns.
	 *
	 * @throws RefusedException with the code {@code no_successor} if nobody of that owner waits; then the lease goes on
	 */
	public void handOver(String owner) {
		check();
		Request request = Request.post("/v1/locks/" + Names.segment(name()) + "/handover", Map.of("key", key, "to", owner));
		renewer.handingOver = true;
		try {
			Response response = ClientContext.interruptibly(() -> context.api().call(request, context.api().defaultPolicy()));
			if (response.problem() != null && !(response.retried() && response.problem().meansLost())) throw RefusedException.of(response.problem());
			markReleased();
		} finally {
			renewer.handingOver = false; // if it goes on, the next renewal shows whether it was handed over all the same
		}
	}

	/**
	 * Releases the lock, so that others can have it. It is done also if the thread is interrupted. The second time it does nothing.
	 *
	 * @throws LeaseLostException if it was lost before: then what was done under the lock may have been done beside somebody else
	 */
	@Override
	public void close() {
		release(releases);
	}

	/** Does what {@link #close} does, in the background. */
	public CompletableFuture<Void> closeAsync() {
		return Background.start(() -> {
			close();
			return null;
		}, nothing -> {});
	}

	/** Asks a server whether the lock is still held. */
	void probe() throws InterruptedException {
		Problem problem = context.api().call(Request.post(renewal, Map.of("key", key)), context.api().defaultPolicy()).problem();
		if (problem != null && problem.meansLost()) lose(problem);
	}

	/**
	 * Releases the lock when so much time has passed, also if this program has ended by then. The second time it does nothing.
	 *
	 * @throws LeaseLostException if it was lost before
	 * @throws RefusedException if the delay is longer than the server allows; then the lock ends with its present lifetime
	 */
	public void closeLater(Duration delay) {
		Problem rejection = release(List.of(Request.post(renewal, Map.of("key", key, "ttl", Seconds.positive("delay", delay)))));
		if (rejection != null) throw RefusedException.of(rejection);
	}
}
