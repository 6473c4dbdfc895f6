import type { Core } from "../call/core.js";
import { MIN_PAUSE } from "../call/deadlines.js";
import { rejectionOf } from "../call/result.js";
import type { Timer } from "../transport/platform.js";
import {
	LeaseLostError,
	LeaseReleasedError,
	RefusedError,
	UnavailableError,
} from "../values/errors.js";
import { Fields } from "../values/fields.js";
import { type Ask, askOf } from "../values/info.js";
import { meansLost, type Problem } from "../values/problem.js";
import type { Assignment, Delegation, News, Timing } from "./delegation.js";
import { renewLostClaim } from "./lost-claim.js";
import { renewal, type Subject } from "./renewal.js";
import { SessionCheck } from "./session-check.js";

/** The maximum assumed difference between the clock rates of client and server. */
const DRIFT = 0.01;

/**
 * The latest time for the first renewal. The server's findings report a holder that has never
 * renewed, and a third of a long TTL would be too late to prevent that.
 */
const FIRST_RENEWAL = 10_000;

/** The event loop waits this many times as long as the renewal thread: for half of the TTL. */
const BACKUP_DELAY = 1.5;

/** A waiting renewal goes last once its lease has less than this fraction of its TTL left. */
const LATE_FRACTION = 1 / 5;

/** The longest timer. Timers use another clock than leases. */
const MAX_TIMER = 3_600_000;

/**
 * The caller receives a new lease with at least this fraction of its TTL left. The TTL counts from
 * when the request was sent, which may be long ago, so the lease may need to be renewed first.
 */
const MIN_INITIAL_FRACTION = 1 / 2;
const MAX_INITIAL_RENEWALS = 3;

/** The error codes for a renewal that arrives after expiry. */
const EXPIRED = new Set(["not_held", "not_claimant", "no_session"]);

/**
 * Renews one lease, session or task claim, and tracks how long it is valid.
 *
 * Invariants:
 *
 * - Validity counts from when a request was sent, minus clock drift and a margin, so the lease
 *   always ends on the client before it can expire on the server.
 * - An ended lease never becomes valid again, even if a late renewal succeeds.
 * - Every check reads the clock, so late timers cannot make an expired lease appear valid.
 *
 * In Node, each lease has two renewers: the application's, which alone decides whether the lease is
 * valid, and a copy in the renewal thread, which makes the renewals and sends its results as news.
 */
export class Renewer {
	readonly subject: Subject;
	readonly #core: Core;
	/** Describes the lease in errors and log messages. */
	readonly #what: string;
	/** The renewer of the session that holds this lock. It renews for both. */
	readonly #parent: Renewer | undefined;
	/** Created on first use, because many leases are released without a look at their signal. */
	#controller: AbortController | undefined;
	readonly #children = new Set<Renewer>();
	#sessionCheck: SessionCheck | undefined;
	#delegation: Delegation | undefined;
	/** Ends the renewals of a lost claim. */
	#lostClaimRenewals: AbortController | undefined;

	#ttl = 0;
	#margin = 0;
	/** The lease is valid until this time. */
	#validUntil = 0;
	/** The maximum holding time, and when it ends the lease. */
	#maxHold = Infinity;
	#holdEnd = Infinity;
	/** When the current TTL started, at the earliest. */
	#renewed = -Infinity;
	/** Why the lease ended. */
	#endReason: Error | undefined;
	/** The server has said that the lease is gone. */
	#loss: Problem | undefined;
	/** Why the last renewal failed, here and in the renewal thread, or empty strings. */
	#lastError = "";
	#lastThreadError = "";
	/** A renewal has shown the server that its grant was received. */
	#confirmed = false;
	#isWaitingToRenew = false;
	#renewing = false;
	#expiryTimer: Timer | undefined;
	#renewalTimer: Timer | undefined;
	#asked: Ask | undefined;
	#isReporting = false;

	/** A handover is in progress, and only its response says whether the lease was lost. */
	handingOver = false;
	/** A task's function is running, so its claim is renewed even after it has expired here. */
	isWorking = false;
	/** Called after each renewal, whichever thread has made it. */
	onRenewed: (() => void) | undefined;
	/** In the renewal thread, applies the application's commands that are still unread. */
	beforeRenewal: (() => void) | undefined;
	/**
	 * In the renewal thread, lets a renewal in flight outlast its lease. An abort would close its
	 * connection, and an overloaded server may not accept another before the other leases expire. In
	 * the event loop, such a renewal would delay the exit of the process.
	 */
	renewalLingers = false;
	/** In the renewal thread, receives what the application's renewer needs to know. */
	onNews: ((news: News) => void) | undefined;
	onAsked: ((ask: Ask) => void) | undefined;
	/** Releases the lease when a browser's page closes. */
	onOrderlyExit: () => void = () => undefined;
	/**
	 * The lease is meant to end with the process: the application has neither supplied nor read its
	 * lock key, so nothing else can resume or release it.
	 */
	needsRelease = false;

	constructor(core: Core, what: string, subject: Subject, parent?: Renewer) {
		this.#core = core;
		this.#what = what;
		this.subject = subject;
		this.#parent = parent;
	}

	/** Aborts when the lease ends. */
	get signal(): AbortSignal {
		if (!this.#controller) {
			this.#controller = new AbortController();
			if (this.#endReason) this.#controller.abort(this.#endReason);
		}
		return this.#controller.signal;
	}

	get ttl(): number {
		return this.#ttl;
	}

	/** When the lease ends if no renewal succeeds, regardless of its maximum holding time. */
	get validUntil(): number {
		return this.#validUntil;
	}

	/** The pending request to release the lock, if any. */
	get asked(): Ask | undefined {
		this.#readNews();
		return this.#asked;
	}

	/** Describes the lease, if it is held and the application should release it before an exit. */
	get unreleased(): string | undefined {
		return this.needsRelease && !this.endReason() ? this.#what : undefined;
	}

	/** Records a grant or renewal that arrives before `start` has finished. */
	acknowledge(sent: number, fields: Fields): void {
		this.#setTTL(fields.ms("ttl"));
		this.#validUntil = this.#deadlineOf(sent, fields);

		// A retry may fetch an older grant, whose first renewal is due that much sooner.
		const age = Math.max(this.#ttl - fields.ms("expires_in"), 0);
		this.#renewed = sent - age;
	}

	#setTTL(ttl: number): void {
		this.#ttl = ttl;
		this.#margin = this.#core.settings.margin ?? Math.min(ttl / 20, 500);
	}

	/** Returns until when a response is valid, given when its request was sent. */
	#deadlineOf(sent: number, fields: Fields): number {
		return sent + fields.ms("expires_in") * (1 - DRIFT) - this.#margin;
	}

	/**
	 * Renews the grant until enough of its TTL is left, and starts background renewal. If this
	 * throws, the caller must release the grant. The lease is lost `maxHold` ms after this returns.
	 */
	async start(signal: AbortSignal | undefined, maxHold: number): Promise<void> {
		if (this.#margin * 3 > this.#ttl) {
			const text =
				`${this.#what}: a margin of ${this.#margin} ms exceeds a third of the ttl of ` +
				`${this.#ttl} ms. Increase the ttl or reduce the margin.`;
			throw new RefusedError("invalid_field", text);
		}

		for (let tries = 0; this.#left() < this.#ttl * MIN_INITIAL_FRACTION; tries++) {
			const uselessAfter = this.#core.platform.now() + this.#ttl;
			const result =
				tries < MAX_INITIAL_RENEWALS
					? await renewal(this.#core, this.subject, { uselessAfter, signal })
					: undefined;
			if (signal?.aborted) throw signal.reason;

			// The caller never received this lease, so its expiry is not a LeaseLostError.
			if (!result || (result.kind === "rejected" && EXPIRED.has(result.problem.code))) {
				throw new UnavailableError(
					"unavailable",
					`${this.#what}: the servers respond too slowly for a ttl of ${this.#ttl} ms. ` +
						"Increase the ttl.",
					result?.problem,
				);
			}
			if (result.kind === "rejected") throw rejectionOf(this.#what, result.problem);
			if (result.kind === "success") this.acknowledge(result.sent, result.fields);
		}

		if (this.#core.closed) throw this.#core.closing.reason;
		this.#maxHold = maxHold;
		this.#holdEnd = this.#core.platform.now() + maxHold;

		this.#core.track(this);
		this.#delegate();
		this.#scheduleExpiry();
		this.#scheduleRenewal();
	}

	/** Attaches the lease to its session, which renews it. */
	attachToParent(): void {
		const parent = this.#parent;
		if (!parent) return;

		parent.#children.add(this);
		this.#delegate();
	}

	/** Gives the lease to the renewal thread, if the platform has one. */
	#delegate(): void {
		this.#delegation = this.#core.delegate?.(this.#core, {
			assignment: () => this.#assignment(),
			onNews: () => void this.endReason(),
		});
	}

	#assignment(): Assignment {
		const { subject } = this;
		const session = this.#parent && this.#parent.#delegation;
		if (session) return { subject, session: session.id };

		const timing: Timing = {
			now: this.#core.platform.now(),
			ttl: this.#ttl,
			renewed: this.#renewed,
			validUntil: this.#validUntil,
			holdEnd: this.#holdEnd < Infinity ? this.#holdEnd : undefined,
			confirmed: this.#confirmed,
		};
		return { subject, timing };
	}

	/** In the renewal thread, continues from the state of the application's renewer. */
	resume(timing: Timing): void {
		this.#setTTL(timing.ttl);
		this.#renewed = Math.max(this.#renewed, timing.renewed);
		this.#validUntil = Math.max(this.#validUntil, timing.validUntil);
		this.#holdEnd = timing.holdEnd ?? Infinity;
		this.#confirmed ||= timing.confirmed;
		this.#lastError = "";

		this.#scheduleExpiry();
		this.#scheduleRenewal();
	}

	/** Applies what the renewal thread has learned, even while the event loop was blocked. */
	#readNews(): void {
		for (const news of this.#delegation?.takeNews() ?? []) {
			if (this.#endReason) return;

			switch (news.kind) {
				case "renewed":
					this.#recordRenewal(news.sent, new Fields(news.response));
					break;
				case "failed":
					if (!this.#lastThreadError && !this.#delegation?.isActive) this.#scheduleRenewal();
					this.#lastThreadError = news.why;
					break;
				case "lost":
					this.#loss = news.problem;
					break;
				case "listed":
					this.#notifyAsked(news.ask === undefined ? undefined : new Fields(news.ask));
					break;
			}
		}
	}

	#left(): number {
		return Math.min(this.#validUntil, this.#holdEnd) - this.#core.platform.now();
	}

	/**
	 * Returns why the lease has ended, by a loss or a release, if it has. It reads the thread's news
	 * and the clock, and ends a lease that has expired, so it does not rely on the event loop.
	 */
	endReason(): Error | undefined {
		const parentEnd = this.#parent?.endReason();
		if (parentEnd) this.finish(parentEnd);

		this.#readNews();
		if (this.#endReason) return this.#endReason;

		if (this.#loss && !this.handingOver) {
			const lost = rejectionOf(`${this.#what} is lost`, this.#loss);
			this.finish(this.#isReporting ? this.#releasedError() : lost);
		} else if (!this.#parent && this.#left() <= 0) {
			this.#expire();
		}
		return this.#endReason;
	}

	#expire(): void {
		const error = this.#expiryError();
		if (!this.isWorking || error.code === "max_hold") {
			this.finish(error);
			return;
		}

		this.#lostClaimRenewals = new AbortController();
		const { signal } = this.#lostClaimRenewals;
		const limits = { ttl: this.#ttl, holdEnd: this.#holdEnd };
		void renewLostClaim(this.#core, this.subject, limits, signal).then(() => this.#stopRenewals());
		this.#markEnded(error);
	}

	#expiryError(): LeaseLostError {
		if (this.#holdEnd <= this.#validUntil) {
			return new LeaseLostError(
				"max_hold",
				`${this.#what} is lost: it has reached its maximum holding time (maxHold) of ` +
					`${this.#maxHold / 1000} s.`,
			);
		}

		const lastError = this.#lastError || this.#lastThreadError;
		const why = lastError && ` The last error was: ${lastError}`;
		return new LeaseLostError(
			"lease_expired",
			`${this.#what} is lost: it was not renewed in time.${why}`,
		);
	}

	/** Throws if the lease has ended. */
	check(): void {
		const endReason = this.endReason();
		if (endReason) throw endReason;
	}

	/** Returns the milliseconds until the lease ends if no renewal succeeds. */
	remaining(): number {
		if (this.endReason()) return 0;
		return this.#parent ? this.#parent.remaining() : Math.max(this.#left(), 0);
	}

	/** Ends the lease and its renewals permanently. The reason of the first call remains. */
	finish(why: Error): void {
		this.#stopRenewals();
		if (!this.#endReason) this.#markEnded(why);
	}

	#stopRenewals(): void {
		this.#expiryTimer?.cancel();
		this.#renewalTimer?.cancel();
		this.#lostClaimRenewals?.abort();
		this.#delegation?.end();
		this.#delegation = undefined;

		if (this.#parent) this.#parent.#children.delete(this);
		else this.#core.untrack(this);
	}

	#markEnded(why: Error): void {
		this.#endReason = why;

		// The loss of a session is logged once, and not for each of its locks.
		const endsWithSession = this.#parent !== undefined && this.#parent.#endReason === why;
		if (why instanceof LeaseLostError && !endsWithSession) this.#core.warn(why.message);
		for (const child of [...this.#children]) child.finish(why);
		this.#controller?.abort(why);
		if (why instanceof LeaseLostError && this.#hasExpired()) {
			this.#core.warnIfBurst("a lease expired");
		}
	}

	/** Returns whether its own TTL has run out, and did so before the maximum holding time. */
	#hasExpired(): boolean {
		return !this.#parent && this.#validUntil < this.#holdEnd && this.#left() <= 0;
	}

	/** Whether its own TTL has run out since the last renewal, even if it had ended before that. */
	get isPastTTL(): boolean {
		return !this.#parent && this.#validUntil <= this.#core.platform.now();
	}

	/** Ends the lease at its owner's request. Returns the reason if it had already ended. */
	release(): Error | undefined {
		const before = this.endReason();
		this.finish(before ?? this.#releasedError());
		return before;
	}

	#releasedError(): LeaseReleasedError {
		return new LeaseReleasedError("lease_released", `${this.#what} was released.`);
	}

	/**
	 * Records that a task's final report begins. From now on, a renewal that finds the claim ended
	 * may have overtaken the report's response, and only that response says whether the claim was
	 * lost.
	 */
	beginReport(): void {
		this.isWorking = false;
		if (this.endReason()) this.#stopRenewals();
		this.#isReporting = true;
	}

	get isReporting(): boolean {
		return this.#isReporting;
	}

	/** Checks for expiry and overdue renewals, since timers are late after a system suspend. */
	checkClock(): void {
		if (!this.endReason() && this.#untilRenewal() <= MIN_PAUSE) this.#renewSoon(this.#renewed);
	}

	#scheduleExpiry(): void {
		this.#expiryTimer?.cancel();
		const check = () => {
			if (!this.endReason()) this.#scheduleExpiry();
		};
		this.#expiryTimer = this.#core.platform.after(
			Math.min(Math.max(this.#left(), 1), MAX_TIMER),
			check,
			true,
		);
	}

	#scheduleRenewal(): void {
		this.#renewalTimer?.cancel();
		if (this.#endReason) return;

		const pause = this.#untilRenewal();
		const renewed = this.#renewed;
		const onTimer = () => {
			if (pause > MAX_TIMER) this.#scheduleRenewal();
			else this.#renewSoon(renewed);
		};
		this.#renewalTimer = this.#core.platform.after(Math.min(pause, MAX_TIMER), onTimer, true);
	}

	/**
	 * Returns the delay until the next renewal: a third of the TTL after the last one was sent, or
	 * half of it if the renewal thread should have renewed by then. Up to 10% jitter is subtracted,
	 * so that leases acquired together do not renew in lockstep.
	 */
	#untilRenewal(): number {
		// The last renewal failed before its deadline, so there is time to retry.
		if (this.#lastError) return Math.max(this.#left() / 8, MIN_PAUSE);

		const interval = this.#confirmed ? this.#ttl / 3 : Math.min(this.#ttl / 3, FIRST_RENEWAL);
		const pause = this.#delegation?.isActive ? interval * BACKUP_DELAY : interval;
		const next = this.#renewed + pause * (1 - this.#core.platform.random() / 10);
		return Math.max(next - this.#core.platform.now(), MIN_PAUSE);
	}

	/** Renews when the platform has time, unless a renewal since `renewed` has made that needless. */
	#renewSoon(renewed: number): void {
		if (this.#isWaitingToRenew) return;
		this.#isWaitingToRenew = true;

		const start = () => {
			this.#isWaitingToRenew = false;
			// The other thread may have renewed or ended the lease, and its message not been delivered
			// yet.
			this.beforeRenewal?.();
			this.#readNews();
			if (this.#renewed > renewed) this.#scheduleRenewal();
			else void this.#renewNow();
		};

		const { platform } = this.#core;
		const isLate = () => this.#left() < this.#ttl * LATE_FRACTION;
		// node/keeper/rounds.ts says why an event loop that renews alone uses no rounds.
		const renewsAlone = this.#delegation?.isMakingProgress() === false;
		if (platform.paceRenewal && !renewsAlone) platform.paceRenewal({ start, isLate });
		else start();
	}

	async #renewNow(): Promise<void> {
		if (this.#renewing || this.#parent || this.endReason() || this.#loss) return;

		this.#renewing = true;
		const result = await renewal(this.#core, this.subject, {
			uselessAfter: this.#validUntil,
			signal: this.signal,
			lingers: this.renewalLingers,
			onFailure: (why) => this.#recordFailure(why),
		});
		this.#renewing = false;

		if (result.kind === "success") {
			this.extend(result.sent, result.fields);
			this.#checkSessionLocks();
		} else if (result.kind === "rejected" && meansLost(result.problem)) {
			this.recordLoss(result.problem);
		} else {
			const why =
				result.kind === "rejected" ? rejectionOf("the renewal", result.problem) : result.error;
			this.#recordFailure(why instanceof Error ? why.message : String(why));
			this.#scheduleRenewal();
		}
	}

	#checkSessionLocks(): void {
		if (this.#children.size === 0) return;

		this.#sessionCheck ??= new SessionCheck(this.#core, this);
		void this.#sessionCheck.run([...this.#children]);
	}

	/** Records a renewal. An out-of-order response never shortens the lease or revives it. */
	extend(sent: number, fields: Fields): void {
		if (this.endReason()) return;

		this.#recordRenewal(sent, fields);
		this.#delegation?.update();
		this.onNews?.({ kind: "renewed", sent, response: fields.raw });
	}

	#recordRenewal(sent: number, fields: Fields): void {
		this.#lastError = "";
		this.#lastThreadError = "";
		this.#confirmed = true;
		this.#validUntil = Math.max(this.#validUntil, this.#deadlineOf(sent, fields));
		this.#renewed = Math.max(this.#renewed, sent);

		this.#scheduleExpiry();
		this.#scheduleRenewal();
		this.#notifyAsked(fields.object("asked"));
		// It must not run before the remaining news has been applied, because it may read the state.
		if (this.onRenewed) void Promise.resolve().then(this.onRenewed);
	}

	#recordFailure(why: string): void {
		if (this.#endReason) return; // the lease's end has aborted the renewal

		this.#lastError = why;
		this.onNews?.({ kind: "failed", why });
	}

	/** Records the server's response that the lease is gone. */
	recordLoss(problem: Problem): void {
		this.#loss = problem;
		this.onNews?.({ kind: "lost", problem });
		this.endReason();
	}

	/** Records that the session lists this lock, with the pending request to release it, if any. */
	recordListing(ask: Fields | undefined): void {
		this.#notifyAsked(ask);
		this.onNews?.({ kind: "listed", ask: ask?.raw });
	}

	/** Calls `onAsked` once for each distinct request to release the lock. */
	#notifyAsked(asked: Fields | undefined): void {
		const before = this.#asked;
		const ask = asked && askOf(asked);
		this.#asked = ask;

		if (!ask) return;
		const isRepeat =
			before?.since?.getTime() === ask.since?.getTime() &&
			before?.owner === ask.owner &&
			before.reason === ask.reason;
		if (isRepeat) return;

		// An exception from the callback is uncaught, as it is for an event listener.
		queueMicrotask(() => this.onAsked?.(ask));
	}
}
