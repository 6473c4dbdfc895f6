package io.github.doubledutch;

import io.github.doubledutch.values.Names;
import io.github.doubledutch.wire.JsonObject;
import io.github.doubledutch.wire.Request;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Collectors;

/**
 * One lease for many locks: renewed as one, ended as one, and lost as one. A session can acquire a lock again that it holds; the lock is free when each
 * of these leases was closed. If it would wait for itself, directly or through others, it gets a {@link DeadlockException}.
 */
public final class Session extends Kept implements AutoCloseable {
	private final String id;
	private final double ttl;
	private final Set<Lease> leases = ConcurrentHashMap.newKeySet();

	private Session(ClientContext context, String id, double ttl, Validity validity) {
		super(context, "the session", validity, null, path(id) + "/renew", Map.of());
		this.id = id;
		this.ttl = ttl;
	}

	static Session open(ClientContext context, Duration requestedTtl) {
		String id = Names.newKey();
		double ttl = requestedTtl == null ? context.settings().ttl() : Seconds.positive("ttl", requestedTtl);
		Request request = Request.post("/v1/sessions", Map.of("id", id, "ttl", ttl, "owner", context.settings().owner()));
		boolean isOpen = false;
		try {
			Session session = ClientContext.interruptibly(() -> {
				Response response = context.api().call(request, context.api().defaultPolicy());
				if (response.problem() != null) throw RefusedException.of(response.problem());
				context.clusterIdCheck().check(response.from());
				Validity validity = new Validity("the session", context.settings().marginOf(ttl), response.sent(), Acquisition.expiresIn(response.body()));
				if (validity.lost() != null) throw new UnavailableException("the servers take too long to answer for a ttl of " + ttl + " s", null);
				return new Session(context, id, ttl, validity);
			});
			session.renewer.onLost(reason -> session.leases.forEach(lease -> lease.renewer.lose(reason)));
			session.start(true, false);
			isOpen = true;
			return session;
		} finally {
			if (!isOpen) Background.start(() -> context.api().call(Request.delete(path(id)), new RetryPolicy(1, 1)), response -> {});
		}
	}

	private static String path(String id) {
		return "/v1/sessions/" + id;
	}

	String id() {
		return id;
	}

	double ttl() {
		return ttl;
	}

	/** Acquires locks for the session, all or none: see {@link DoubleDutch#lock}. */
	public Lease lock(String name, String... others) {
		return request(name, others).lock();
	}

	/** Acquires a lock if that is possible at once: see {@link DoubleDutch#tryLock(String)}. */
	public Optional<Lease> tryLock(String name) {
		return request(name).tryLock();
	}

	/** Begins to say what the session wants: see {@link DoubleDutch#request}. */
	public LockRequest request(String name, String... others) {
		return new LockRequest(context, this, name, others);
	}

	void add(Lease lease) {
		leases.add(lease);
		if (lossReason() != null) lease.renewer.lose(lossReason());
	}

	/** Finds out which leases were broken by an operator, which renewals of the session do not tell, and which are asked for. */
	@Override
	void afterRenewal() {
		leases.removeIf(lease -> !lease.isHeld());
		if (leases.isEmpty()) return;
		try {
			RetryPolicy policy = new RetryPolicy(remaining().toMillis() / 4000d, context.settings().tryTimeout());
			Response response = context.api().call(Request.get(path(id)), policy);
			List<JsonObject> locks = response.body().objects("locks");
			Map<Long, JsonObject> heldByToken = locks.stream().filter(lock -> lock.flag("held")).collect(Collectors.toMap(lock -> lock.integer("token"), lock -> lock, (a, b) -> a));
			boolean isComplete = response.problem() == null && response.body().integer("key_count") <= locks.size();
			for (Lease lease : leases) {
				JsonObject lock = heldByToken.get(lease.token());
				if (lock != null) lease.renewer.updateAsk(lock.object("asked"));
				else if (isComplete) lease.probe(); // which tells the truth: the list may be older
			}
		} catch (DoubleDutchException | InterruptedException e) {
			ApiClient.LOG.log(System.Logger.Level.DEBUG, "after the next renewal of the session it is looked again", e);
		}
	}

	/**
	 * Ends the session: all its locks are released at one moment. It is done also if the thread is interrupted. The second time it does nothing.
	 *
	 * @throws LeaseLostException if it was lost before
	 */
	@Override
	public void close() {
		release(List.of(Request.delete(path(id))));
	}
}
