package io.github.doubledutch;

import io.github.doubledutch.values.Names;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;

/**
 * Says what is wanted, and how, until {@link #lock} or {@link #tryLock()} acquires it:
 *
 * <pre>{@code
 * try (Lease lease = dd.request("gpu").slots(4).take(2).ttl(Duration.ofMinutes(1)).lock()) {
 *     train(lease.permits());
 * }
 * }</pre>
 *
 * <p>It can be used again. It is for one thread at a time.
 */
public final class LockRequest {
	private final ClientContext context;
	private final Session session;
	private final Map<String, Map<String, Object>> locks = new LinkedHashMap<>();
	private Map<String, Object> lastLock = Map.of();
	private Integer count;
	private final Map<String, Object> common = new HashMap<>();
	private double ttl;
	private double wait = Double.POSITIVE_INFINITY;
	private double patience;
	private String key;
	private Consumer<Place> onPlace;
	private boolean renews = true;

	LockRequest(ClientContext context, Session session, String name, String... others) {
		this.context = context;
		this.session = session;
		ttl = session == null ? context.settings().ttl() : session.ttl();
		patience = context.settings().patience();
		if (session == null) owner(context.settings().owner());
		and(name);
		for (String other : others) and(other);
	}

	/**
	 * Wants another lock, too: all or none. While it waits it holds none of them, so that sets never deadlock, in whatever order they name their locks.
	 * What is said next is about this lock.
	 */
	public LockRequest and(String name) {
		lastLock = new LinkedHashMap<>();
		if (locks.putIfAbsent(name, lastLock) != null) throw new IllegalArgumentException("the lock " + name + " is wanted twice");
		return this;
	}

	/** Wants the lock together with others that want it shared. Who wants it alone waits for all of them. */
	public LockRequest shared() {
		lastLock.put("mode", "shared");
		return this;
	}

	/** Wants one of so many permits. All users of the lock must name the same number, unless an operator has set a limit. */
	public LockRequest slots(int number) {
		lastLock.put("slots", number);
		return this;
	}

	/** Wants so many permits at once. Who wants many is not overtaken by those who want few. */
	public LockRequest take(int permits) {
		lastLock.put("take", permits);
		return this;
	}

	/**
	 * Makes a rate of it: a permit comes back when so much time has passed since it was granted, and not when it is released. All users of the lock must
	 * name the same {@code slots} and time, unless an operator has set a limit.
	 */
	public LockRequest per(Duration time) {
		lastLock.put("per", Seconds.positive("per", time));
		return this;
	}

	/**
	 * Wants so many of the locks instead of all: the first that are free, in the order in which they are named. {@link Lease#names} tells which it
	 * got.
	 */
	public LockRequest any(int number) {
		count = number;
		return this;
	}

	/** Says how long others wait if this program dies, and for about how long the lock is kept if no server answers. */
	public LockRequest ttl(Duration duration) {
		if (session != null) throw new IllegalStateException("a lock of a session lives as long as the session");
		ttl = Seconds.positive("ttl", duration);
		return this;
	}

	/** Says who wants it, for people who look. */
	public LockRequest owner(String name) {
		common.put("owner", name);
		return this;
	}

	/** Says why, for people who look. */
	public LockRequest metadata(String text) {
		common.put("metadata", text);
		return this;
	}

	/** Blocks the lock for so long if this hold expires, for work that may go on for a while without its lock. */
	public LockRequest lockDelay(Duration delay) {
		common.put("lock_delay", Seconds.of("lockDelay", delay));
		return this;
	}

	/**
	 * Uses a key of your own, made by {@link DoubleDutch#newKey}: the same request with the same key comes back to what it had, also after a restart of
	 * the program. What such an acquire may have left behind when it failed, or when the program ends, is yours to give back.
	 */
	public LockRequest key(String secret) {
		key = Names.checkKey(secret);
		return this;
	}

	/** Has {@code listener} called with the place in the queue, now and then while it waits, in another thread. */
	public LockRequest onPlace(Consumer<Place> listener) {
		onPlace = listener;
		return this;
	}

	/** Bounds the wait, an outage of the servers included. Then {@link #lock} throws a {@link HeldException}. */
	public LockRequest waitAtMost(Duration time) {
		wait = Seconds.of("wait", time);
		return this;
	}

	/** Lets the lease end when its {@code ttl} has passed, whatever its holder does, unless {@link Lease#renew} gives it another one. */
	public LockRequest withoutRenewal() {
		renews = false;
		return this;
	}

	LockRequest patience(double seconds) {
		patience = seconds;
		return this;
	}

	/**
	 * Waits in the queue until it is granted.
	 *
	 * @throws HeldException if the wait is over
	 * @throws UnavailableException if no server answers
	 * @throws InterruptedCallException if the thread is interrupted; then the place is given up
	 * @throws RefusedException if it cannot be
	 */
	public Lease lock() {
		return ClientContext.interruptibly(plan(wait)::acquire);
	}

	/** Acquires it if that is possible at once. It waits neither for others nor for a server that is not there. */
	public Optional<Lease> tryLock() {
		return tryLock(Duration.ZERO);
	}

	/** Waits for so long at most. The result is empty if others have it then. */
	public Optional<Lease> tryLock(Duration time) {
		return ClientContext.interruptibly(plan(Seconds.of("wait", time))::attempt);
	}

	/** Does what {@link #lock} does, in the background. Whoever cancels the result, or lets it time out, gives up the place. */
	public CompletableFuture<Lease> lockAsync() {
		return Background.start(plan(wait)::acquire, Lease::closeAsync);
	}

	/** Does what {@link #tryLock(Duration)} does, in the background. */
	public CompletableFuture<Optional<Lease>> tryLockAsync(Duration time) {
		return Background.start(plan(Seconds.of("wait", time))::attempt, lease -> lease.ifPresent(Lease::closeAsync));
	}

	/** What was said so far, which later words do not change. */
	record Plan(ClientContext context, Acquisition acquisition, Session session, boolean renews, boolean outlivesProcess) {
		Lease acquire() throws InterruptedException {
			return acquisition.run(grant -> {
				Lease lease = new Lease(context, acquisition.target, grant, session);
				if (session != null) session.add(lease);
				lease.start(renews, outlivesProcess);
				return lease;
			});
		}

		Optional<Lease> attempt() throws InterruptedException {
			try {
				return Optional.of(acquire());
			} catch (HeldException e) {
				return Optional.empty();
			}
		}
	}

	Plan plan(double seconds) {
		Map<String, Object> fields = new HashMap<>(common);
		if (session == null) fields.put("ttl", ttl);
		else fields.put("session", session.id());
		Acquisition acquisition = new Acquisition(context, target(), fields, ttl, seconds, patience, onPlace, session, key, renews);
		return new Plan(context, acquisition, session, renews, key != null || !renews);
	}

	private Target target() {
		List<String> names = List.copyOf(locks.keySet());
		if (names.size() == 1 && count == null) return Target.lock(names.get(0), Map.copyOf(lastLock));
		List<Map<String, Object>> entries = new ArrayList<>();
		locks.forEach((name, options) -> {
			Map<String, Object> entry = new HashMap<>(options);
			entry.put("name", name);
			entries.add(entry);
		});
		return Target.set(names, count == null ? Map.of("names", entries) : Map.of("any", entries, "count", count));
	}
}
