package io.github.doubledutch;

import io.github.doubledutch.values.Endpoint;
import io.github.doubledutch.wire.SystemClock;
import io.github.doubledutch.wire.JsonObject;
import io.github.doubledutch.wire.NetworkErrors;
import io.github.doubledutch.wire.Reply;
import io.github.doubledutch.wire.Request;
import io.github.doubledutch.wire.HttpTransport;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ThreadLocalRandom;
import java.util.stream.Collectors;

/** Asks one server after the other until one gives an answer that can be relied on. Safe for concurrent use. */
final class ApiClient {
	static final System.Logger LOG = System.getLogger("io.github.doubledutch");

	private static final double FIRST_BACKOFF = 0.1;
	/** How long an answer that is under way may take when the caller's wait is over. */
	private static final double FINAL_RESPONSE_GRACE = 1;
	private static final double MIN_TRY_TIMEOUT = 0.02;

	/** Statuses after which the same request should be sent again. */
	private static final Set<Integer> RETRYABLE_STATUSES = Set.of(408, 429, 500, 502, 503, 504, 507);
	/** Codes that say that nothing happened; so do all that begin with too_many. */
	private static final Set<String> NO_EFFECT_CODES = Set.of("unavailable", "overloaded", "slot_passed", "disk_full", "body_timeout");

	final Settings settings;
	final HttpTransport transport;
	/** The server that answered last. */
	private volatile int preferred;
	/** Those that answered once. */
	private final Set<Endpoint> confirmed = ConcurrentHashMap.newKeySet();

	ApiClient(Settings settings, HttpTransport transport) {
		this.settings = settings;
		this.transport = transport;
	}

	/** What came back is no answer to go by: {@code pause} is how long the server wants to be left alone, {@code everywhere} with all others. */
	private record Failure(String reason, Problem problem, boolean mayHaveApplied, double retryAfter, boolean clusterWide, boolean reachable, boolean permanent) {}

	/** As patient as the settings say. */
	RetryPolicy defaultPolicy() {
		return new RetryPolicy(settings.patience(), settings.tryTimeout());
	}

	/**
	 * Sends a request until there is an answer: to one server after the other, at once, and then again after a pause.
	 *
	 * @throws UnavailableException if no server answers, or can do it
	 */
	Response call(Request request, RetryPolicy policy) throws InterruptedException {
		RetryPolicy.WaitWindow window = policy.window();
		List<Endpoint> servers = settings.servers();
		Map<Endpoint, Failure> failures = new LinkedHashMap<>();
		double deadline = SystemClock.now() + policy.patience();
		if (window != null) {
			deadline = Math.min(deadline, Math.max(Math.max(window.deadline(), SystemClock.now()) + FINAL_RESPONSE_GRACE, window.start() + policy.tryTimeout()));
		}
		boolean mayHaveApplied = false;
		double retryAfter = 0; // pause, by servers of this round
		double backoff = FIRST_BACKOFF;
		for (int tries = 1;; tries++) {
			int index = preferred;
			Endpoint server = servers.get(index);
			double sent = SystemClock.now();
			double remaining = deadline - sent;
			if (window != null) remaining = (remaining - policy.poll()) / Math.max(servers.size() - tries + 1, 1); // the others have to get their turn
			Reply reply = transport.send(server, authorized(request), Math.min(policy.tryTimeout(), Math.max(remaining, MIN_TRY_TIMEOUT)) + policy.poll());
			if (window == null) deadline += Math.min(SystemClock.now() - sent, policy.poll());
			mayHaveApplied |= reply instanceof Reply.Received received && received.retried();
			Failure failure = classify(server, reply);
			if (failure == null) {
				confirmed.add(server);
				return toResponse((Reply.Received) reply, sent, mayHaveApplied, server);
			}
			LOG.log(System.Logger.Level.DEBUG, failure.reason);
			// What went wrong before says more than that the time is over.
			boolean hitDeadline = reply instanceof Reply.Failed && SystemClock.now() >= deadline;
			if (!hitDeadline || !failures.containsKey(server)) failures.put(server, failure);
			mayHaveApplied |= failure.mayHaveApplied;
			if (preferred == index) preferred = (index + 1) % servers.size();

			retryAfter = Math.max(retryAfter, failure.retryAfter);
			double delay = failure.clusterWide ? failure.retryAfter : 0;
			boolean serverSetDelay = retryAfter > 0;
			if (tries % servers.size() == 0) {
				delay = Math.max(retryAfter, backoff * (1 + ThreadLocalRandom.current().nextDouble()) / 2);
				retryAfter = 0;
				backoff = Math.min(2 * backoff, policy.maxBackoff());
			}
			if (policy.maxBackoff() < RetryPolicy.MAX_BACKOFF) delay = Math.min(delay, policy.maxBackoff());
			if (tries >= servers.size() || failure.clusterWide) {
				double timeLeft = Math.min(deadline, retryDeadline(failures, policy)) - SystemClock.now();
				// The last try comes when the wait is nearly over.
				if (window != null && !serverSetDelay && timeLeft > 2 * MIN_TRY_TIMEOUT) delay = Math.min(delay, timeLeft - MIN_TRY_TIMEOUT);
				if (delay >= timeLeft || allPermanent(failures)) throw unavailable(failures, mayHaveApplied);
			}
			sleep(delay);
		}
	}

	/** Sends what tells the truth about one server, and does not try again. */
	Reply sendOnce(Endpoint server, Request request, double timeout) throws InterruptedException {
		return transport.send(server, authorized(request), timeout);
	}

	/** Lets another server be asked first. */
	void failOverFrom(Endpoint server) {
		preferred = (settings.servers().indexOf(server) + 1) % settings.servers().size();
	}

	Request authorized(Request request) {
		String key = settings.apiKey().get();
		return key.isEmpty() ? request : request.with("Authorization", "Bearer " + key);
	}

	/** Sleeps by the clock of leases. */
	static void sleep(double seconds) throws InterruptedException {
		double end = SystemClock.now() + seconds;
		for (double remaining = seconds; remaining > 0; remaining = end - SystemClock.now()) Thread.sleep((long) Math.ceil(Math.min(remaining, 2) * 1000));
	}

	private static Response toResponse(Reply.Received reply, double sent, boolean retried, Endpoint from) {
		JsonObject body = reply.body();
		if (reply.status() < 300) return new Response(body, null, sent, retried, from, reply.stream());
		Problem problem = Problem.of(reply);
		// What servers written in Go, and nginx, answer to HTTP where they speak HTTPS.
		boolean wantsHttps = reply.status() == 400 && body.all().isEmpty() && !from.secure() && reply.text().contains("HTTPS");
		if (wantsHttps) problem = new Problem(400, "", problem.title(), NetworkErrors.speaksHttps(from), Map.of());
		return new Response(body, problem, sent, retried, from, null);
	}

	/** Returns null for an answer, and else why there is doubt. */
	private static Failure classify(Endpoint server, Reply reply) {
		if (reply instanceof Reply.Failed failed) return new Failure(failed.reason(), null, failed.sent(), 0, false, failed.sent(), failed.permanent());
		Reply.Received received = (Reply.Received) reply;
		if (RETRYABLE_STATUSES.contains(received.status())) {
			Problem problem = Problem.of(received);
			boolean hadNoEffect = NO_EFFECT_CODES.contains(problem.code()) || problem.code().startsWith("too_m");
			boolean clusterWide = received.status() == 429 || received.status() == 507;
			return new Failure(problem.toString(), problem, !hadNoEffect, received.retryAfter(), clusterWide, true, false);
		}
		if (received.status() >= 300 || received.stream() != null || !received.body().all().isEmpty()) return null;
		return new Failure("the answer of " + server + " is not one of DoubleDutch", null, true, 0, false, true, false);
	}

	/** Who does not want to wait does not wait for a server that is not there. One that is there and cannot do it now has the time for an answer. */
	private static double retryDeadline(Map<Endpoint, Failure> failures, RetryPolicy policy) {
		RetryPolicy.WaitWindow window = policy.window();
		if (window == null) return Double.POSITIVE_INFINITY;
		boolean reachable = failures.values().stream().anyMatch(Failure::reachable);
		return reachable ? Math.max(window.deadline(), window.start() + policy.tryTimeout()) : window.deadline();
	}

	/** Whether all addresses are wrong, and none was right before. */
	private boolean allPermanent(Map<Endpoint, Failure> failures) {
		return settings.servers().stream().allMatch(server -> failures.containsKey(server) && failures.get(server).permanent && !confirmed.contains(server));
	}

	private static UnavailableException unavailable(Map<Endpoint, Failure> failures, boolean mayHaveApplied) {
		String reason = failures.values().stream().map(Failure::reason).distinct().collect(Collectors.joining("; "));
		Problem problem = failures.values().stream().map(Failure::problem).filter(p -> p != null).reduce((one, next) -> next).orElse(null);
		return mayHaveApplied ? new UnknownOutcomeException(reason, problem) : new UnavailableException(reason, problem);
	}
}
