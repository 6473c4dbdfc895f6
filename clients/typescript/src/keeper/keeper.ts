// Renews all leases, sessions and task claims of one client, by the rules in
// docs/contribute/client-rules.md. This file calls all three leases. One renewal takes this path:
//
// 1. `#step` runs on the keeper's timer, and finds the leases that are due (schedule.ts).
// 2. `#send` puts them into one request (request.ts), for the node that has renewed last
//    (node-choice.ts).
// 3. Each result becomes news for its lease (registration.ts), which records it (results.ts). That
//    extends the validity, or lets renewal.ts end it.
//
// Leases share requests, but never a time limit. A request is one attempt, and is never retried. A
// lease is simply due again if no response has renewed it in time.
//
// For example, two leases have TTLs of 30 s and 3 s, and responses take 2.5 s. Both are due, and
// share a request. The short lease is sent again after 0.5 s, and is lost after 2 s. The request
// stays open, and its response renews the long lease.
import type { Caller } from "../call/call.js";
import { MIN_PAUSE } from "../call/deadlines.js";
import { backoff } from "../call/endpoints.js";
import type { Timer } from "../transport/platform.js";
import type { Fields } from "../values/fields.js";
import { NodeChoice } from "./node-choice.js";
import type { Renewable } from "./renewable.js";
import {
	isTemporary,
	rejectsRoute,
	RENEW_PATH,
	RenewRequest,
	type RequestFailure,
	splitByBodySize,
} from "./request.js";
import { type Progress, Schedule } from "./schedule.js";

/**
 * The longest time between two steps. Timers are paused during a system suspend, so only a look at
 * the clock shows that leases have become due or have expired.
 */
export const CHECK_INTERVAL = 1_000;

/** The share by which a pause may be shortened, so that clients drift apart. */
const MAX_JITTER = 0.1;

/** A backup waits this many times as long as the other keeper: for half of the TTL. */
const BACKUP_DELAY = 1.5;

/**
 * A request stays open for as long as it can help a lease, and for at least one try timeout. Ending
 * it closes its connection, which an overloaded server may not replace. One request is enough to
 * await a very slow server, so beside an older one that stays open for longer, a request ends after
 * this many try timeouts.
 */
const MAX_OPEN_TIMEOUTS = 5;

/**
 * Beside this many of earlier steps, a request ends when it is overdue. An outage would otherwise use
 * up file descriptors.
 */
const MAX_OPEN_REQUESTS = 32;

/** The wait after a failed request. It doubles with each failure in a row. */
const FIRST_RETRY_WAIT = 25;

/** How many sessions of one response are checked at a time. */
const MAX_CHECKS = 8;

/** What a keeper needs from the thread in which it runs. */
export interface KeeperHost {
	/** The application runs in this thread, and the keeper's requests must not delay its exit. */
	readonly isApplication: boolean;
	/** Returns whether another keeper normally renews the leases first. */
	isBackup(): boolean;
	/** Takes what the other thread has posted, so that no request is built from outdated leases. */
	readMailbox(): void;
	/** Called for each response that has renewed something. */
	onRenewal(): void;
	/** Called for each response that rejects the route, with a warning for the application. */
	onRouteRejected(warning: string): void;
}

/** What the keeper knows about a request that is open. */
interface OpenRequest {
	/** The end of its shortest patience. */
	readonly overdueAt: number;
	readonly closesAt: number;
	/** It stays open for more than {@link MAX_OPEN_TIMEOUTS} try timeouts. */
	readonly isLong: boolean;
	/** How often requests had failed in a row when it was sent. */
	readonly failures: number;
	/** Shared with its leases. */
	readonly progress: Progress;
	/** The keeper has decided whether to leave its node. */
	isJudged: boolean;
}

export class Keeper {
	readonly #caller: Caller;
	readonly #host: KeeperHost;
	readonly #nodes: NodeChoice;
	readonly #schedules = new Map<Renewable, Schedule>();
	readonly #open = new Map<RenewRequest, OpenRequest>();
	/** A factor for the pauses. All leases share it, so that they stay together. */
	#jitter: number;
	/** How often requests have failed in a row. */
	#failures = 0;

	/** Runs the next step, unless the keeper is idle. */
	#timer: Timer | undefined;
	#wakesAt = Infinity;

	constructor(caller: Caller, host: KeeperHost) {
		this.#caller = caller;
		this.#host = host;
		this.#nodes = new NodeChoice(caller.pool);
		this.#jitter = this.#drawJitter();
	}

	/** Adds a lease, or takes into account that its timing has changed. */
	update(lease: Renewable): void {
		let schedule = this.#schedules.get(lease);
		if (!schedule) {
			schedule = new Schedule(lease);
			this.#schedules.set(lease, schedule);
		}
		this.#wakeBy(schedule.dueAt(this.#pauseScale()), this.#caller.platform.now());
	}

	/**
	 * Leaves a lease out of all later requests. Its open ones continue, because ending one would close
	 * a connection that the other leases need.
	 */
	remove(lease: Renewable): void {
		this.#schedules.delete(lease);
		if (this.#schedules.size > 0) return;

		if (this.#host.isApplication) this.#endUnconnected();
		if (this.#open.size === 0) this.#stopTimer();
	}

	/** Ends the requests that have no connection yet, because Node does not exit while one connects. */
	#endUnconnected(): void {
		for (const request of this.#open.keys()) {
			if (request.mayHaveArrived) continue;

			this.#open.delete(request);
			request.abort();
		}
	}

	/** Forgets all leases, and ends the open requests. */
	close(): void {
		for (const request of this.#open.keys()) request.abort();
		this.#open.clear();
		this.#schedules.clear();
		this.#stopTimer();
	}

	// Deciding what to send.

	#step(): void {
		this.#stopTimer();
		this.#host.readMailbox();

		const now = this.#caller.platform.now();
		this.#checkOpenRequests(now); // first, so that no new request takes a dead connection
		for (const part of splitByBodySize(this.#dueLeases(now))) void this.#send(part, now);
		this.#planNextStep(now);
	}

	/** Returns the leases to send now. If any is due, that includes those that soon will be. */
	#dueLeases(now: number): Schedule[] {
		const pauseScale = this.#pauseScale();
		let isAnyDue = false;
		for (const schedule of this.#schedules.values()) {
			schedule.lease.refresh?.(now);
			schedule.timeLeft = schedule.lease.timeLeft(now);
			if (schedule.timeLeft <= 0) this.#schedules.delete(schedule.lease);
			else isAnyDue ||= schedule.dueAt(pauseScale) <= now;
		}
		if (!isAnyDue) return [];

		this.#jitter = this.#drawJitter();
		return [...this.#schedules.values()].filter((schedule) => schedule.joinsAt(pauseScale) <= now);
	}

	#pauseScale(): number {
		return this.#host.isBackup() ? this.#jitter * BACKUP_DELAY : this.#jitter;
	}

	#drawJitter(): number {
		return 1 - MAX_JITTER * this.#caller.platform.random();
	}

	/** Sets the timer for the next lease that is due, or request that is overdue or must end. */
	#planNextStep(now: number): void {
		const pauseScale = this.#pauseScale();
		let next = Infinity;
		for (const schedule of this.#schedules.values()) {
			next = Math.min(next, schedule.dueAt(pauseScale));
		}
		for (const { isJudged, overdueAt, closesAt } of this.#open.values()) {
			next = Math.min(next, isJudged ? closesAt : overdueAt);
		}

		if (next < Infinity) this.#wakeBy(next, now);
	}

	/** Makes the next step run no later than at this time. */
	#wakeBy(time: number, now: number): void {
		const delay = Math.min(Math.max(Math.ceil(time - now), MIN_PAUSE), CHECK_INTERVAL);
		if (this.#wakesAt <= now + delay) return;

		const { platform } = this.#caller;
		const step = () => this.#step();
		this.#timer?.cancel();
		this.#timer = platform.after(delay, platform.untraced?.(step) ?? step, true);
		this.#wakesAt = now + delay;
	}

	#stopTimer(): void {
		this.#timer?.cancel();
		this.#timer = undefined;
		this.#wakesAt = Infinity;
	}

	// What becomes of a request.

	/** Sends leases that are sorted by their time left, and handles the outcome. */
	async #send(schedules: readonly Schedule[], now: number): Promise<void> {
		const { tryTimeout } = this.#caller;
		let shortestPatience = tryTimeout;
		let longestTimeLeft = tryTimeout;
		const progress = { at: -Infinity };
		for (const schedule of schedules) {
			schedule.recordSent(now, tryTimeout, progress);
			shortestPatience = Math.min(shortestPatience, schedule.patience);
			longestTimeLeft = Math.max(longestTimeLeft, schedule.timeLeft);
		}

		const olderRequests = [...this.#open.keys()].filter(({ sent }) => sent < now);
		const openFor =
			olderRequests.length < MAX_OPEN_REQUESTS
				? Math.min(longestTimeLeft, this.#maxOpenTime(now))
				: shortestPatience;
		const request = new RenewRequest(this.#caller, schedules, this.#nodes.choose(now), now);
		const state: OpenRequest = {
			overdueAt: now + shortestPatience,
			closesAt: now + openFor,
			isLong: openFor > MAX_OPEN_TIMEOUTS * tryTimeout,
			failures: this.#failures,
			progress,
			isJudged: false,
		};

		this.#open.set(request, state);
		const outcome = await request.send(this.#host.isApplication);
		if (!this.#open.delete(request)) return; // the keeper has ended it

		if (Array.isArray(outcome)) this.#applyResults(request, state, outcome);
		else this.#fail(request, state, outcome);
	}

	/** Returns how long a request that is sent now may stay open. */
	#maxOpenTime(now: number): number {
		const hasOlderLongOne = [...this.#open].some(([{ sent }, { isLong }]) => isLong && sent < now);
		return hasOlderLongOne ? MAX_OPEN_TIMEOUTS * this.#caller.tryTimeout : Infinity;
	}

	/** Judges the requests that have become overdue, and ends those that can help no lease. */
	#checkOpenRequests(now: number): void {
		for (const [request, state] of this.#open) {
			if (state.closesAt <= now || this.#isOvertaken(request, now)) {
				this.#open.delete(request);
				request.abort();
				this.#fail(request, state, request.timeout());
			} else if (state.overdueAt <= now && !state.isJudged) {
				const failure = request.timeout();
				this.#judge(request, state, failure);
				this.#report(request, failure);
			}
		}
	}

	/**
	 * Returns whether a long request has had the time of a short one, and a newer request has renewed
	 * something. One that the network has swallowed would otherwise keep all others short.
	 */
	#isOvertaken({ sent }: RenewRequest, now: number): boolean {
		const isOld = now - sent >= MAX_OPEN_TIMEOUTS * this.#caller.tryTimeout;
		return isOld && this.#nodes.hasRenewalAfter(sent);
	}

	/** Passes each result to its lease. A result counts however late it is. */
	#applyResults(request: RenewRequest, state: OpenRequest, results: readonly Fields[]): void {
		const { platform, pool } = this.#caller;
		const now = platform.now();
		const renewed: Renewable[] = [];

		for (const [index, result] of results.entries()) {
			const schedule = request.schedules[index];
			if (!schedule) break;

			const news = request.newsOf(result, now);
			schedule.lease.apply(news);
			if (news.kind === "renewed") renewed.push(schedule.lease);
			else schedule.retrySoon(request.sent, now, Infinity);
		}

		this.#failures = 0;
		if (!state.isJudged) pool.ok(request.to);
		state.progress.at = -Infinity; // it must not delay the next renewal
		if (renewed.length > 0) {
			this.#nodes.recordRenewal(request.to, request.sent, now);
			for (const [{ sent }, { progress }] of this.#open) {
				if (sent === request.sent) progress.at = now;
			}
		}
		this.#planNextStep(now);

		if (renewed.length > 0) this.#host.onRenewal();
		checkSessions(renewed.filter(({ subject }) => "session" in subject));
	}

	/** Handles a request without results. */
	#fail(request: RenewRequest, state: OpenRequest, failure: RequestFailure): void {
		const now = this.#caller.platform.now();
		const wait = backoff(state.failures, FIRST_RETRY_WAIT, Infinity);
		// Requests that were sent together count as one failure.
		if (this.#failures === state.failures) this.#failures++;
		for (const schedule of request.schedules) schedule.retrySoon(request.sent, now, wait);
		this.#planNextStep(now);

		if (!state.isJudged) this.#judge(request, state, failure);
		if (failure.problem?.code === "unavailable") this.#caller.leaveUnreadyNode(request.to);
		this.#report(request, failure);
	}

	/**
	 * Decides whether a request that has failed or is overdue makes the keeper leave its node.
	 *
	 * If so, the idle connections are closed. A load balancer that has dropped one has usually dropped
	 * them all, and a new one lets it choose another node. But after a temporary error they work, and
	 * are the first to serve a renewal when an overload or an election is over. A slow handshake says
	 * nothing about them either.
	 */
	#judge(request: RenewRequest, state: OpenRequest, failure: RequestFailure): void {
		const { platform, pool } = this.#caller;
		const { to, sent, mayHaveArrived } = request;
		state.isJudged = true;
		if (!this.#nodes.leave(to, sent)) return;

		if (failure.error.kind === "late") pool.stalled(to);
		else if (!failure.problem || isTemporary(failure)) pool.failed(to);
		if (mayHaveArrived && !isTemporary(failure)) platform.closeIdle(to.base);
	}

	/** Logs a failure, and gives its leases a cause for the error of their expiry. */
	#report({ schedules, sent, to }: RenewRequest, failure: RequestFailure): void {
		const { message: why, kind } = failure.error;
		const news = { kind: "failed", sent, why, isTimeout: kind === "late" } as const;
		for (const { lease } of schedules) lease.apply(news);

		this.#caller.debug(why);
		if (!rejectsRoute(failure)) return;
		this.#host.onRouteRejected(
			`cannot renew leases at ${to.base}; every server and proxy must accept ` +
				`POST ${RENEW_PATH}: ${why}`,
		);
	}
}

/** Checks the locks of the sessions that one response has renewed, a few sessions at a time. */
function checkSessions(sessions: readonly Renewable[]): void {
	const unchecked = sessions.values();
	const checkTheRest = async () => {
		for (const session of unchecked) await session.checkLocks();
	};
	for (let i = 0; i < Math.min(sessions.length, MAX_CHECKS); i++) void checkTheRest();
}
