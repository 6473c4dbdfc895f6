package io.github.doubledutch;

import io.github.doubledutch.values.Names;
import io.github.doubledutch.wire.SystemClock;
import io.github.doubledutch.wire.JsonObject;
import io.github.doubledutch.wire.Request;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ThreadLocalRandom;
import java.util.function.Consumer;

/**
 * One acquire of a lock, a set of locks or a task. It stands in the queue, in slices, until it is granted or the wait is over. Each slice is a
 * request with the same key, so that the place outlives connections and servers.
 */
final class Acquisition implements ShutdownHook.Resource {
	/**
	 * Slices of a wait. A place outlives the last sign of its client by 15 s. In that time it has to be noticed that a server does not answer, and
	 * another one asked. The first slices are shorter, so that it is noticed sooner still.
	 */
	private static final double FIRST_POLL = 1;
	private static final double MAX_POLL = 5;
	/** How often a grant whose answer took long is renewed, before the servers are taken to be too slow for its ttl. */
	private static final int MAX_REFRESHES = 3;
	/** How many keys one that does not wait uses up, if they are spent before it knows what they stood for. */
	private static final int MAX_KEYS_PER_TRY = 3;
	/** How many grants may end before their answer comes. */
	private static final int MAX_EXPIRED_GRANTS = 3;
	/** Seconds after which is asked again for what was to be given up and was not there: what acquires it may still be on its way. */
	private static final double[] CANCEL_DELAYS = {0, 0.1, 0.4, 1};
	private static final double CANCEL_TIMEOUT = 5;

	private static final Set<String> KEY_ENDED_CODES = Set.of("key_spent", "cancelled", "broken");
	private static final Set<String> SESSION_ENDED_CODES = Set.of("no_session", "session_private");

	private final ClientContext context;
	final Target target;
	private final Map<String, ?> common;
	private final double ttl;
	private final double wait;
	private final double patience;
	private final Consumer<Place> onPlace;
	private final Session session;
	private final boolean isUserKey;
	private final boolean refreshes;
	/** The one that is used at present. */
	private volatile String key;
	/** The key may stand for something. */
	private volatile boolean pending;
	private int expiredGrants;

	private enum State { RUNNING, DELIVERED, ABANDONED }

	private State state = State.RUNNING; // guarded by this

	/**
	 * @param common what is said of every acquire, such as the owner
	 * @param wait seconds to stand in the queue, infinite for as long as it takes
	 * @param userKey the key that the user has chosen, who may come back with it: it is neither replaced nor given up; else null
	 * @param refreshes whether at least half of the lifetime is left of what is granted
	 */
	Acquisition(ClientContext context, Target target, Map<String, ?> common, double ttl, double wait, double patience, Consumer<Place> onPlace, Session session,
			String userKey, boolean refreshes) {
		this.context = context;
		this.target = target;
		this.common = common;
		this.ttl = ttl;
		this.wait = wait;
		this.patience = patience;
		this.onPlace = onPlace;
		this.session = session;
		this.refreshes = refreshes;
		isUserKey = userKey != null;
		key = isUserKey ? Names.checkKey(userKey) : Names.newKey();
	}

	/**
	 * What came of it.
	 *
	 * @param validity until when it holds; null if it is a task that is not ours, or lives by its session
	 */
	record Grant(String key, JsonObject body, Validity validity) {}

	interface GrantHandler<T> {
		T accept(Grant grant) throws InterruptedException;
	}

	/** Acquires it, and hands it over. If that does not succeed, whatever there may be is given back. */
	<T> T run(GrantHandler<T> handler) throws InterruptedException {
		ShutdownHook.register(this);
		boolean isDelivered = false;
		try {
			T result = handler.accept(acquire());
			markDelivered();
			isDelivered = true;
			return result;
		} finally {
			if (isDelivered || !pending || isUserKey) ShutdownHook.unregister(this);
			else Background.run(this::cancelPending);
		}
	}

	/** Keeps the end of the program from giving back what somebody begins to use. */
	private synchronized void markDelivered() {
		if (state == State.ABANDONED) throw new UnavailableException("the program ends, and gets no locks any more", null);
		state = State.DELIVERED;
	}

	private Grant acquire() throws InterruptedException {
		double start = SystemClock.now();
		double deadline = start + wait;
		RetryPolicy.WaitWindow window = wait == Double.POSITIVE_INFINITY ? null : new RetryPolicy.WaitWindow(start, deadline);
		double maxPoll = FIRST_POLL;
		for (int keys = 1;;) {
			if (session != null) session.check();
			double remaining = Math.max(deadline - SystemClock.now(), 0);
			double poll = Math.min(ttl / 3, maxPoll);
			maxPoll = Math.min(2 * maxPoll, MAX_POLL);
			Response response = poll(remaining, poll, window);
			Problem problem = response.problem();
			if (problem == null) {
				Grant grant = readGrant(response, window);
				if (grant != null) return grant;
			} else if (problem.code().equals("no_task")) {
				ApiClient.sleep(0.1 * ThreadLocalRandom.current().nextDouble());
			} else if (KEY_ENDED_CODES.contains(problem.code()) && !isUserKey && (remaining > 0 || keys < MAX_KEYS_PER_TRY)) {
				// What the key stood for has ended before anybody knew of it, such as a grant whose answer was lost on the way.
				key = Names.newKey();
				ApiClient.sleep(Math.min(0.1 * ++keys, 2) * ThreadLocalRandom.current().nextDouble());
			} else if (problem.code().equals("held") && SystemClock.now() < deadline) {
				ApiClient.sleep(Math.min(0.1, deadline - SystemClock.now())); // the server's wait ended before ours
			} else {
				throw RefusedException.of(problem, target.names());
			}
		}
	}

	/** Asks for it, for what is left of the wait, and for an answer after a slice of that. */
	private Response poll(double remaining, double poll, RetryPolicy.WaitWindow window) throws InterruptedException {
		Map<String, Object> fields = new HashMap<>(target.options());
		fields.putAll(common);
		fields.put("key", key);
		if (remaining > 0) {
			fields.put("wait", remaining == Double.POSITIVE_INFINITY ? -1 : remaining);
			fields.put("poll", poll);
		}
		boolean wasPending = pending;
		pending = true;
		Response response;
		try {
			RetryPolicy policy = new RetryPolicy(patience, context.settings().tryTimeout()).polling(Math.min(poll, remaining), window);
			response = context.api().call(Request.post(target.path(), fields), policy);
		} catch (UnavailableException e) {
			pending = wasPending || e instanceof UnknownOutcomeException;
			throw e;
		}
		if (response.problem() == null) return response;
		pending = false;
		if (session != null && SESSION_ENDED_CODES.contains(response.problem().code())) session.lose(response.problem());
		return response;
	}

	/** Takes what was granted. Returns null if it still waits, or if the grant turns out to be gone. */
	private Grant readGrant(Response response, RetryPolicy.WaitWindow window) throws InterruptedException {
		JsonObject body = response.body();
		if (body.flag("waiting")) {
			if (onPlace != null) Renewer.notifyListener(onPlace, Place.of(body));
			return null;
		}
		if (target.isTask() && !body.text("status").equals("claimed")) {
			pending = false;
			return new Grant(key, body, null);
		}
		context.clusterIdCheck().check(response.from());
		if (session != null) return new Grant(key, body, null);
		// One whose answer took long is renewed first.
		String what = (target.isTask() ? "the claim on the task " : "the lock ") + String.join(", ", target.names().stream().map(Names::quote).toList());
		Response latest = response;
		for (int tries = 0;; tries++) {
			double grantedTtl = latest.body().number("ttl");
			Validity validity = new Validity(what, context.settings().marginOf(grantedTtl), latest.sent(), expiresIn(latest.body()));
			if (!refreshes || validity.remaining() >= grantedTtl / 2) return new Grant(key, body, validity);
			UnavailableException tooSlow = new UnavailableException("the servers take too long to answer for a ttl of " + grantedTtl + " s", null);
			if (tries == MAX_REFRESHES) throw tooSlow;
			RetryPolicy policy = new RetryPolicy(patience, context.settings().tryTimeout()).polling(0, window);
			latest = context.api().call(Request.post(target.renewal(), Map.of("key", key)), policy);
			if (latest.problem() == null) continue;
			if (isUserKey || !latest.problem().meansLost()) throw RefusedException.of(latest.problem());
			pending = false;
			boolean waitEnded = window != null && SystemClock.now() >= window.deadline();
			boolean tooManyExpired = ++expiredGrants >= MAX_EXPIRED_GRANTS && patience < Double.POSITIVE_INFINITY; // a campaign goes on, whatever fails
			if (waitEnded || tooManyExpired) throw tooSlow;
			key = Names.newKey();
			return null;
		}
	}

	/** Returns the seconds that a grant or renewal promises. */
	static double expiresIn(JsonObject body) {
		if (body.has("expires_in")) return body.number("expires_in");
		throw new UnknownOutcomeException("an answer is not one of DoubleDutch: it tells no lifetime", null);
	}

	/** Gives up what it may have left behind. */
	private void cancelPending() {
		double deadline = SystemClock.now() + CANCEL_TIMEOUT;
		try {
			for (double delay : CANCEL_DELAYS) {
				ApiClient.sleep(delay);
				if (cancel(deadline - SystemClock.now())) break;
			}
		} catch (UnavailableException | InterruptedException e) {
			ApiClient.LOG.log(System.Logger.Level.DEBUG, "what was given up expires, or loses its place, by itself", e);
		} finally {
			ShutdownHook.unregister(this);
		}
	}

	/**
	 * Gives up what there is, and returns whether there was something. Nobody has begun to work on a task: its attempt is reported to have failed, so
	 * that others can do it also if it may be done only once. If it is no claim, its place is given up.
	 */
	private boolean cancel(double timeout) throws InterruptedException {
		List<Request> requests = new ArrayList<>();
		if (target.isTask()) requests.add(Request.post(target.path() + "/fail", Map.of("key", key, "error", "it was given up before it had begun")));
		requests.add(release(key));
		for (Request request : requests) {
			Problem problem = context.api().call(request, new RetryPolicy(timeout, timeout)).problem();
			if (problem == null) return true;
		}
		return false;
	}

	/** Ends whatever a key stands for: a hold, a set, a place in a queue, a claim. */
	static Request release(String key) {
		return Request.delete("/v1/holds").with("Lock-Key", key);
	}

	@Override
	public void onShutdown() throws InterruptedException {
		synchronized (this) {
			if (state != State.RUNNING || isUserKey) return;
			state = State.ABANDONED;
		}
		cancel(ShutdownHook.SHUTDOWN_TTL);
	}
}
