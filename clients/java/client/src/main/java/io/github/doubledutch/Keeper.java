package io.github.doubledutch;

import io.github.doubledutch.transport.Clock;
import io.github.doubledutch.transport.Scheduler;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * Renews all leases, sessions and task claims of one client, by the rules in
 * docs/contribute/client-rules.md. This class calls all three leases. Safe for concurrent use. Times
 * are in seconds. One renewal takes this path:
 *
 * <ol>
 * <li>{@link #step} runs on the timer, and finds the leases that are due ({@link KeeperSchedule}).
 * <li>A {@link KeeperRequest} sends them in one {@code POST /v1/renew}, to the node that has renewed
 *     last ({@link KeeperNode}).
 * <li>{@link Renewer#apply} turns each result into a change of the lease's {@link Validity}.
 * </ol>
 *
 * <p>Leases share requests, but never a time limit. A request is one attempt, and is never retried. A
 * lease is simply due again if no response has renewed it in time.
 *
 * <p>For example, two leases have TTLs of 30 s and 3 s, and responses take 2.5 s. Both are due, and
 * share a request. The short lease is sent again after 0.5 s, and is lost after 2 s. The request stays
 * open, and its response renews the long lease.
 *
 * <p>The keeper has no thread, apart from one for each open request. Only those threads and the timer
 * take its monitor, which could otherwise be handed to a virtual thread that has no carrier. While they
 * hold it, they wait for nothing and call no code of the application, such as a logger.
 *
 * <p>Any allocation can fail while the heap is full. The {@link Timer} then repeats the step, and a
 * request that was cut off is like one without a response.
 */
final class Keeper {
	/** The longest time between two steps. Timers stop while the machine is suspended; leases do not. */
	static final double CHECK_INTERVAL = 1;
	/** The shortest delay of a timer, which rounding could otherwise make fire in a loop. */
	static final double MIN_DELAY = 0.001;
	/**
	 * Beside this many open requests of earlier steps, a new one ends when it is overdue. An outage would
	 * otherwise use up the application's threads and file descriptors.
	 */
	static final int MAX_OPEN_REQUESTS = 32;
	/** The wait after a failed request. It doubles with each failure in a row. */
	private static final double FIRST_RETRY_WAIT = 0.025;
	private static final double NEVER = Double.POSITIVE_INFINITY;

	final Scheduler timer;
	private final ApiClient api;
	private final Clock clock;
	private final Map<Renewer, KeeperSchedule> schedules = new ConcurrentHashMap<>();
	/** The step that was scheduled last. It is null before the first lease. */
	private volatile Alarm alarm;
	/** The share of their pause after which the leases are due this time. */
	private volatile double jitter = KeeperSchedule.drawJitter();
	private final AtomicBoolean hasFailed = new AtomicBoolean();

	// Guarded by this, as are the schedules themselves.
	private final Set<KeeperRequest> open = new HashSet<>();
	private final KeeperNode node;
	/** How often requests have failed in a row. */
	private int failures;
	private boolean hasWarned;

	Keeper(ApiClient api, Clock clock, Scheduler timer) {
		this.api = api;
		this.clock = clock;
		this.timer = timer;
		node = new KeeperNode(api.endpoints);
	}

	/**
	 * Adds or removes a lease, according to whether it needs the keeper now, and looks at it again when
	 * its pause ends. Its open requests continue, because cancelling one would close a connection that
	 * the other leases need.
	 */
	void update(Renewer lease) {
		double now = clock.now();
		KeeperSchedule schedule = schedules.compute(lease, (_, existing) -> {
			if (!lease.needsKeeper(now)) return null;
			return existing == null ? new KeeperSchedule(lease) : existing;
		});

		if (schedule != null) wake(lease.timeLeft(now) > 0 ? schedule.pauseEnd(jitter) : NEVER, now);
	}

	/**
	 * Watches the deadlines, gives up on the nodes whose responses are overdue, and sends the leases that
	 * are due.
	 */
	void step() {
		double now = clock.now();
		for (Renewer lease : schedules.keySet()) {
			lease.watch(now);
			if (!lease.needsKeeper(now)) update(lease);
		}

		// First, so that no new request takes a dead connection.
		leaveSilentNodes(now).forEach(KeeperRequest::distrustAfterSilence);
		overtaken(now).forEach(KeeperRequest::end);
		newRequests(now).forEach(KeeperRequest::start);
		if (!schedules.isEmpty()) wake(nextStep(now), now);
	}

	/**
	 * Judges the requests that have become overdue, and leaves them open. Returns those whose node the
	 * keeper leaves.
	 */
	private synchronized List<KeeperRequest> leaveSilentNodes(double now) {
		List<KeeperRequest> silent = new ArrayList<>();
		for (KeeperRequest request : open) {
			if (request.isJudged || request.overdueAt > now) continue;

			request.recordSilence();
			if (leavesNodeOf(request)) silent.add(request);
		}

		open.removeIf(request -> request.endsAt < now); // its thread may have run out of memory
		return silent;
	}

	/**
	 * Returns the requests that have been open for long, although a newer one has renewed something. One
	 * that the network has swallowed would keep all others short for as long as its longest lease lasts.
	 */
	private synchronized List<KeeperRequest> overtaken(double now) {
		List<KeeperRequest> overtaken = new ArrayList<>();
		for (KeeperRequest request : open) {
			if (request.hasLastedLong(now) && node.hasOvertaken(request)) overtaken.add(request);
		}
		return overtaken;
	}

	/** Divides the leases that are due among requests, the most urgent ones first. */
	private synchronized List<KeeperRequest> newRequests(double now) {
		List<KeeperSchedule> due = due(now);
		due.sort(Comparator.comparingDouble(schedule -> schedule.timeLeft));

		List<KeeperRequest> requests = new ArrayList<>();
		for (List<KeeperSchedule> part : KeeperRequest.split(due)) {
			KeeperRequest request = new KeeperRequest(this, api, part, node.choose(now), now, limit(now), failures);
			requests.add(request);
			open.add(request);
		}
		return requests;
	}

	/** Returns the limit for a new request. One long request is enough to await a very slow server. */
	private KeeperRequest.Limit limit(double now) {
		long olderRequests = open.stream().filter(request -> request.sent < now).count();
		if (olderRequests >= MAX_OPEN_REQUESTS) return KeeperRequest.Limit.PATIENCE;

		boolean hasOlderLongRequest = open.stream().anyMatch(request -> request.sent < now && request.isLong());
		return hasOlderLongRequest ? KeeperRequest.Limit.TRY_TIMEOUTS : KeeperRequest.Limit.TIME_LEFT;
	}

	/** Returns the leases to send now. If any is due, that includes those that soon will be. */
	private List<KeeperSchedule> due(double now) {
		boolean isAnyDue = false;
		for (KeeperSchedule schedule : schedules.values()) {
			schedule.timeLeft = schedule.lease.timeLeft(now);
			isAnyDue |= schedule.timeLeft > 0 && schedule.dueAt(jitter) <= now;
		}

		List<KeeperSchedule> due = new ArrayList<>();
		if (!isAnyDue) return due;

		for (KeeperSchedule schedule : schedules.values()) {
			if (schedule.timeLeft > 0 && schedule.joinsAt(jitter) <= now) due.add(schedule);
		}
		jitter = KeeperSchedule.drawJitter();
		return due;
	}

	/** Returns when the next lease is due, or the next request is overdue. */
	private synchronized double nextStep(double now) {
		double next = NEVER;
		for (KeeperSchedule schedule : schedules.values()) {
			if (schedule.lease.timeLeft(now) > 0) next = Math.min(next, schedule.dueAt(jitter));
		}
		for (KeeperRequest request : open) {
			if (!request.isJudged) next = Math.min(next, request.overdueAt);
		}
		return next;
	}

	/** Ends a request that has got its results, of which {@code rejected} have renewed nothing. */
	synchronized void finish(KeeperRequest request, List<KeeperSchedule> rejected) {
		open.remove(request);
		failures = 0;
		request.progress.at = Double.NEGATIVE_INFINITY; // it must not delay the next renewal
		if (rejected.size() < request.schedules.size()) {
			double now = clock.now();
			node.recordRenewal(request, now);
			for (KeeperRequest other : open) {
				if (other.sent == request.sent) other.progress.at = now;
			}
		}
		retrySoon(request, rejected, NEVER);
	}

	/** Ends a request that has got no results. */
	synchronized void fail(KeeperRequest request) {
		open.remove(request);
		if (failures == request.earlierFailures) failures++; // requests that were sent together count once
		retrySoon(request, request.schedules, Math.scalb(FIRST_RETRY_WAIT, request.earlierFailures));
	}

	private void retrySoon(KeeperRequest request, List<KeeperSchedule> unrenewed, double wait) {
		double now = clock.now();
		double next = NEVER;
		for (KeeperSchedule schedule : unrenewed) {
			schedule.retrySoon(request.sent, now, wait);
			next = Math.min(next, schedule.dueAt(jitter));
		}
		if (next < NEVER) wake(next, now);
	}

	/**
	 * Returns whether a request that has failed or is overdue makes the keeper leave its node. Each
	 * request has only one say.
	 */
	synchronized boolean leavesNodeOf(KeeperRequest request) {
		boolean wasJudged = request.isJudged;
		request.isJudged = true;
		return !wasJudged && node.leave(request);
	}

	synchronized int openRequests() {
		return open.size();
	}

	/** Returns true only once, for the warning that the route is rejected. */
	synchronized boolean takeWarning() {
		boolean isFirst = !hasWarned;
		hasWarned = true;
		return isFirst;
	}

	/**
	 * Makes {@link #step} run no later than at the given time. It takes no lock.
	 *
	 * <p>An alarm is never cancelled, because a step may already have relied on it. For example, a thread
	 * schedules an earlier alarm, which rings before that thread continues. Its step finds the later alarm,
	 * and schedules none. Without the later one, no lease would ever be renewed again.
	 */
	private void wake(double latest, double now) {
		double at = Math.clamp(latest, now, now + CHECK_INTERVAL);
		Alarm current = alarm;
		if (current != null && !current.hasRung && current.at <= at) return;

		// It is scheduled before anybody can rely on it, because that can run out of memory.
		Alarm next = new Alarm(at);
		timer.after(Math.max(at - now, MIN_DELAY), next);
		alarm = next;
	}

	/** One step on the timer. */
	private final class Alarm implements Runnable {
		final double at;
		volatile boolean hasRung;

		Alarm(double at) {
			this.at = at;
		}

		@Override
		public void run() {
			hasRung = true;
			try {
				step();
			} catch (RuntimeException | LinkageError e) {
				wake(NEVER, clock.now()); // the timer repeats a task only if it has run out of memory
				logFailedStep(e);
			}
		}
	}

	/** Logs only the first failure, because the next step usually fails in the same way. */
	private void logFailedStep(Throwable error) {
		if (hasFailed.getAndSet(true)) return;

		Background.tryRun(() -> ApiClient.LOG.log(System.Logger.Level.ERROR,
				"cannot renew leases because of an internal error; will keep trying", error));
	}
}
