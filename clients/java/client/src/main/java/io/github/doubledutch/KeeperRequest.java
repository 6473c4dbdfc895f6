package io.github.doubledutch;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.github.doubledutch.transport.Json;
import io.github.doubledutch.transport.JsonObject;
import io.github.doubledutch.transport.Lane;
import io.github.doubledutch.transport.NetworkErrors;
import io.github.doubledutch.transport.QueueWait;
import io.github.doubledutch.transport.Reply;
import io.github.doubledutch.transport.Request;
import io.github.doubledutch.values.Endpoint;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.FutureTask;

/**
 * One {@code POST /v1/renew} of the {@link Keeper}, which a thread of its own sends. It is no call: a
 * retry would repeat leases that have since been released, renewed or lost. Times are in seconds.
 */
final class KeeperRequest {
	static final String PATH = "/v1/renew";
	/** Half of the body that a server accepts. That is also fewer than its 1,000 elements. */
	static final int MAX_BYTES = 32 << 10;
	private static final int EMPTY_BYTES = "{\"renewals\":[]}".length();
	private static final int MAX_TRY_TIMEOUTS = 5;
	/** How many sessions of one response are checked at a time. */
	static final int MAX_CHECKS = 8;

	/** How long a request may stay open. Ending it closes its connection, which an overloaded server may not replace. */
	enum Limit {
		/** As long as it can help a lease, but at least one try timeout. */
		TIME_LEFT,
		/** Likewise, but at most five try timeouts. */
		TRY_TIMEOUTS,
		/** Until it is overdue. */
		PATIENCE
	}

	/** In the order of the body. */
	final List<KeeperSchedule> schedules;
	final Endpoint server;
	final double sent;
	/** The end of its shortest patience. */
	final double overdueAt;
	final double endsAt;
	/** How many requests had failed in a row when this one was sent. */
	final int earlierFailures;
	/** Whether the keeper has decided whether to leave its node. The keeper's monitor guards it. */
	boolean isJudged;
	/** Shared with its leases. The keeper's monitor guards it. */
	final KeeperSchedule.Progress progress = new KeeperSchedule.Progress();

	private final Keeper keeper;
	private final ApiClient api;
	private final double timeout;
	private final QueueWait queueWait;
	private final FutureTask<Void> sending = new FutureTask<>(this::run, null);

	/**
	 * Records the leases as sent. The caller holds the keeper's monitor.
	 *
	 * @param schedules sorted by their time left
	 */
	KeeperRequest(Keeper keeper, ApiClient api, List<KeeperSchedule> schedules, Endpoint server, double now,
			Limit limit, int earlierFailures) {
		this.keeper = keeper;
		this.api = api;
		this.schedules = schedules;
		this.server = server;
		this.earlierFailures = earlierFailures;

		double tryTimeout = api.settings.tryTimeout();
		double shortestPatience = tryTimeout;
		for (KeeperSchedule schedule : schedules) {
			shortestPatience = Math.min(shortestPatience, schedule.recordSent(now, tryTimeout, progress));
		}

		double usefulFor = Math.max(schedules.getLast().timeLeft, tryTimeout);
		timeout = switch (limit) {
			case TIME_LEFT -> usefulFor;
			case TRY_TIMEOUTS -> Math.min(usefulFor, MAX_TRY_TIMEOUTS * tryTimeout);
			case PATIENCE -> shortestPatience;
		};
		queueWait = QueueWait.within(timeout);
		sent = now;
		overdueAt = now + shortestPatience;
		endsAt = now + timeout;
	}

	/** Returns whether it stays open for longer than {@link Limit#TRY_TIMEOUTS} would allow. */
	boolean isLong() {
		return exceedsTryTimeouts(timeout) && !sending.isCancelled();
	}

	/** Returns whether it has already been open for longer than that. */
	boolean hasLastedLong(double now) {
		return exceedsTryTimeouts(now - sent);
	}

	private boolean exceedsTryTimeouts(double time) {
		return time > MAX_TRY_TIMEOUTS * api.settings.tryTimeout();
	}

	/** Divides leases into parts that each fit into one request, and keeps their order. */
	static List<List<KeeperSchedule>> split(List<KeeperSchedule> due) {
		List<List<KeeperSchedule>> parts = new ArrayList<>();
		int room = 0;
		for (KeeperSchedule schedule : due) {
			if (schedule.bytes == 0) schedule.bytes = Json.write(schedule.lease.subject).getBytes(UTF_8).length;

			int withComma = schedule.bytes + 1;
			if (withComma > room) {
				parts.add(new ArrayList<>());
				room = MAX_BYTES - EMPTY_BYTES;
			}
			parts.getLast().add(schedule);
			room -= withComma;
		}
		return parts;
	}

	/** Sends the request in the background. */
	void start() {
		if (!Background.tryRun(sending)) keeper.fail(this);
	}

	/** Interrupts the request, which closes its connection. It does not block. */
	void end() {
		sending.cancel(true);
	}

	private void run() {
		try {
			sendOrFail();
		} catch (VirtualMachineError e) {
			// The heap is still full. The leases are due again after their patience.
		}
	}

	private void sendOrFail() {
		try {
			send();
		} catch (InterruptedException | RuntimeException e) {
			keeper.fail(this);
			recordError(e.toString());
		} catch (VirtualMachineError e) {
			keeper.fail(this); // and record nothing, because even a message needs memory
		}
	}

	private void send() throws InterruptedException {
		List<?> subjects = schedules.stream().map(schedule -> schedule.lease.subject).toList();
		Request request = Request.post(PATH, Map.of("renewals", subjects),
				body -> body.list("results").size() == subjects.size()).inLane(Lane.KEEPER);

		Reply reply = api.attempts.attempt(server, request, timeout, 0, queueWait);
		Problem problem = api.attempts.problemOf(server, reply);
		Outcome outcome = Outcome.of(request, reply, problem);
		if (outcome == Outcome.SUCCESS) applyResults(((Reply.Received) reply).body().objects("results"));
		else fail(Failure.of(server, reply, problem, outcome));
	}

	/** Passes each result to its lease. A result counts however late it is. */
	private void applyResults(List<JsonObject> results) {
		List<KeeperSchedule> rejected = new ArrayList<>();
		Queue<SessionCheck> toCheck = new ConcurrentLinkedQueue<>();
		for (int i = 0; i < results.size(); i++) {
			Renewer lease = schedules.get(i).lease;
			if (!lease.apply(sent, results.get(i))) rejected.add(schedules.get(i));
			else if (lease.sessionCheck.request()) toCheck.add(lease.sessionCheck);
		}

		keeper.finish(this, rejected);
		for (int threads = Math.min(toCheck.size(), MAX_CHECKS); threads > 0; threads--) {
			Background.tryRun(() -> {
				for (SessionCheck check = toCheck.poll(); check != null; check = toCheck.poll()) check.runIfDue();
			});
		}
	}

	/**
	 * Handles a request without results. That says nothing about any lease, whatever the error's code is:
	 * a server of an older release responds with "not_found", for example.
	 */
	private void fail(Failure failure) {
		Problem problem = failure.problem();
		if (keeper.leavesNodeOf(this)) {
			// The connections of a temporary error work, and are the first to serve a renewal when an overload
			// or an election is over. After any other response, a new connection lets a load balancer choose
			// another node, such as one that has already been upgraded.
			boolean isTemporaryError = problem != null && failure.outcome() == Outcome.TEMPORARY;
			api.endpoints.leave(server, failure.reachable() && !isTemporaryError);
		}
		if (problem != null) api.endpoints.leaveIfUnready(server, problem);

		if (failure.reason().equals(silence())) recordSilence();
		else recordError(failure.reason());
		keeper.fail(this);
		log(failure);
	}

	private void log(Failure failure) {
		boolean isRouteRejected = failure.problem() != null
				&& (failure.outcome() == Outcome.FINAL || failure.outcome() == Outcome.FOREIGN);
		if (isRouteRejected && keeper.takeWarning()) {
			ApiClient.LOG.log(System.Logger.Level.WARNING, "cannot renew leases at " + server
					+ "; every server and proxy must accept POST " + PATH + ": " + failure.reason());
		} else {
			ApiClient.LOG.log(System.Logger.Level.DEBUG, "renewal failed: " + failure.reason());
		}
	}

	/**
	 * Closes the idle connections to a node that has not responded in time. A load balancer that has
	 * dropped one connection has usually dropped them all, but a slow handshake says nothing about them.
	 */
	void distrustAfterSilence() {
		api.endpoints.leave(server, queueWait.hasConnected());
	}

	/** Gives the leases a cause for the message of their expiry. */
	private void recordError(String reason) {
		for (KeeperSchedule schedule : schedules) schedule.lease.validity.recordError(sent, reason, true);
	}

	/** Like {@link #recordError}, but keeps an earlier error, because the last requests have little time. */
	void recordSilence() {
		String reason = silence();
		for (KeeperSchedule schedule : schedules) schedule.lease.validity.recordError(sent, reason, false);
	}

	private String silence() {
		return NetworkErrors.timedOut(server, true).reason();
	}
}
