import type { Tracked } from "../call/core.js";
import { rejectionOf } from "../call/result.js";
import {
	LeaseLostError,
	LeaseReleasedError,
	RefusedError,
	UnavailableError,
} from "../values/errors.js";
import { Fields } from "../values/fields.js";
import { type Ask, askOf } from "../values/info.js";
import type { Problem } from "../values/problem.js";
import type { Assignment, DelegatedLease, Delegation } from "./delegation.js";
import { CHECK_INTERVAL } from "./keeper.js";
import type { News, Renewable } from "./renewable.js";
import type { RenewingCore } from "./renewing-core.js";
import { SessionCheck, type SessionLock } from "./session-check.js";
import { renewAlone, type Subject } from "./subject.js";
import { deadlineOf, extend, timeLeftOf, type Timing } from "./timing.js";
import { Validity, type ValiditySource } from "./validity.js";

/**
 * The caller receives a new lease with at least this fraction of its TTL left. The TTL counts from
 * when the request was sent, which may be long ago, so the lease may need to be renewed first.
 */
const MIN_INITIAL_FRACTION = 1 / 2;
const MAX_INITIAL_RENEWALS = 3;

/** The error codes for a renewal that arrives after expiry. */
const EXPIRED = new Set(["not_held", "not_claimant", "no_session"]);

/** The place of a lock in a session, which is renewed for it. */
export interface Membership {
	readonly session: Renewal;
	readonly token: number;
}

/**
 * Connects a lease, a session or a task claim to the keepers of both threads. It says what to renew,
 * and turns their news into changes of its {@link Validity}.
 */
export class Renewal implements Renewable, SessionLock, DelegatedLease, ValiditySource {
	readonly subject: Subject;
	readonly validity: Validity;
	readonly token: number;
	readonly #core: RenewingCore;
	readonly #session: Renewal | undefined;
	/** For a session, the check of its locks. */
	readonly #check: SessionCheck | undefined;
	#delegation: Delegation | undefined;
	#tracked: Tracked | undefined;
	#isStopped = false;

	/** The server has said that the lease is gone. */
	#verdict: Problem | undefined;
	#lastFailure = "";
	#asked: Ask | undefined;
	#isReporting = false;

	/** A handover is in progress, and only its response says whether the lease was lost. */
	handingOver = false;
	/** A task's function is running, so its claim is renewed even after it has expired here. */
	isWorking = false;
	/** Called after each renewal, whichever thread has made it. */
	onRenewed: (() => void) | undefined;
	onAsked: ((ask: Ask) => void) | undefined;

	constructor(core: RenewingCore, what: string, subject: Subject, membership?: Membership) {
		this.#core = core;
		this.subject = subject;
		this.#session = membership?.session;
		this.token = membership?.token ?? 0;
		this.validity = new Validity(core, what, this, this.#session?.validity);
		if ("session" in subject) this.#check = new SessionCheck(core, subject);
	}

	get timing(): Timing {
		return this.validity.timing;
	}

	// The start.

	/** Records a grant or renewal that arrives before `start` has finished. */
	acknowledge(sent: number, response: Fields): void {
		const { timing } = this;
		timing.ttl = response.ms("ttl");
		timing.margin = this.#core.settings.margin ?? Math.min(timing.ttl / 20, 500);
		timing.validUntil = deadlineOf(sent, response, timing.margin);

		// A retry may fetch an older grant, whose first renewal is due that much sooner.
		timing.renewedAt = sent - Math.max(timing.ttl - response.ms("expires_in"), 0);
	}

	/**
	 * Renews the grant until enough of its TTL is left, and gives it to the keepers. If this throws,
	 * the caller must release the grant. The lease is lost `maxHold` ms after this returns. The client
	 * knows it as `tracked` for as long as it is renewed.
	 */
	async start(signal: AbortSignal | undefined, maxHold: number, tracked: Tracked): Promise<void> {
		const { timing } = this;
		const core = this.#core;
		if (timing.margin * 3 > timing.ttl) {
			const text =
				`${this.validity.what}: a margin of ${timing.margin} ms exceeds a third of the ttl of ` +
				`${timing.ttl} ms. Increase the ttl or reduce the margin.`;
			throw new RefusedError("invalid_field", text);
		}

		const isLate = () => timing.validUntil - core.platform.now() < timing.ttl * MIN_INITIAL_FRACTION;
		for (let tries = 0; isLate(); tries++) {
			if (tries === MAX_INITIAL_RENEWALS) throw this.#tooSlowError();
			await this.#renewLateGrant(signal);
		}
		if (core.closed) throw core.closing.reason;

		this.validity.start(maxHold);
		this.#tracked = tracked;
		core.track(tracked);
		this.#delegation = core.delegate?.add(this);
		core.keeper.update(this);
	}

	/** The caller has not seen the grant yet, so it is safe to renew it even after its deadline. */
	async #renewLateGrant(signal: AbortSignal | undefined): Promise<void> {
		const uselessAfter = this.#core.platform.now() + this.timing.ttl;
		const result = await renewAlone(this.#core, this.subject, { uselessAfter, signal });
		if (signal?.aborted) throw signal.reason;

		if (result.kind === "success") this.acknowledge(result.sent, result.fields);
		if (result.kind !== "rejected") return;

		// The caller never received this lease, so its expiry is not a LeaseLostError.
		if (EXPIRED.has(result.problem.code)) throw this.#tooSlowError(result.problem);
		throw rejectionOf(this.validity.what, result.problem);
	}

	#tooSlowError(problem?: Problem): UnavailableError {
		const text =
			`${this.validity.what}: the servers respond too slowly for a ttl of ${this.timing.ttl} ms. ` +
			"Increase the ttl.";
		return new UnavailableError("unavailable", text, problem);
	}

	/** Attaches a lock to its session, which renews it. */
	joinSession(): void {
		if (!this.#session) return;

		this.validity.joinSession();
		this.#session.#check?.locks.add(this);
		this.#delegation = this.#core.delegate?.add(this);
	}

	// What the keepers ask.

	assignment(): Assignment {
		const { subject, token, timing } = this;
		const session = this.#session && this.#session.#delegation;
		if (session) return { subject, token, session: session.id };
		return { subject, timing, now: this.#core.platform.now() };
	}

	timeLeft(now: number): number {
		this.#takeNews();

		// After a system suspend, the validity's own timer is late, and the next step may be too.
		const left = timeLeftOf(this.timing, now, false);
		if (left <= CHECK_INTERVAL) this.#defer(() => this.validity.checkDeadline());

		if (this.#verdict) return 0;
		return left || timeLeftOf(this.timing, now, this.isWorking);
	}

	async checkLocks(): Promise<void> {
		await this.#check?.run(this.timing.ttl);
	}

	// What the servers say.

	/** Applies news from this thread. */
	apply(news: News): void {
		if (this.#isStopped) return;

		this.#core.delegate?.receive();
		this.#takeNews();
		this.#record(news);
		if (news.kind === "renewed") this.#delegation?.update();
		if (news.kind === "lost") this.#defer(() => void this.validity.endReason());
	}

	/** Applies a renewal through the single route, such as a task's progress report. */
	extend(sent: number, response: Fields): void {
		const received = this.#core.platform.now();
		this.apply({ kind: "renewed", sent, received, response: response.raw });
	}

	onNews(): void {
		this.validity.endReason();
		// The lease may be due sooner now, because the thread's requests fail.
		if (!this.#isStopped && !this.#session) this.#core.keeper.update(this);
	}

	catchUp(): void {
		if (this.#isStopped) return;

		this.#core.delegate?.receive();
		this.#takeNews();
		if (!this.#verdict || this.handingOver) return;

		const lost = rejectionOf(`${this.validity.what} is lost`, this.#verdict);
		this.finish(this.#isReporting ? this.#releasedError() : lost);
	}

	#takeNews(): void {
		for (const news of this.#delegation?.takeNews() ?? []) this.#record(news);
	}

	#record(news: News): void {
		switch (news.kind) {
			case "renewed":
				this.#recordRenewal(news.sent, news.received, new Fields(news.response));
				break;
			case "failed": {
				const isOutdated = this.timing.isConfirmed && news.sent <= this.timing.renewedAt;
				// An earlier error explains more than the last requests, which have had little time.
				if (!isOutdated && !(news.isTimeout && this.#lastFailure)) this.#lastFailure = news.why;
				break;
			}
			case "lost":
				this.#verdict = news.problem;
				break;
			case "listed":
				this.#recordAsk(news.ask === undefined ? undefined : new Fields(news.ask));
				break;
		}
	}

	#recordRenewal(sent: number, received: number, response: Fields): void {
		const isInTime = received < this.timing.validUntil;
		const isNewest = sent >= this.timing.renewedAt;
		extend(this.timing, sent, received, response);
		if (!isInTime) return;

		this.#lastFailure = "";
		if (isNewest) this.#recordAsk(response.object("asked"));
		if (this.onRenewed) this.#defer(this.onRenewed);
	}

	/** Calls `onAsked` once for each distinct request to release the lock. */
	#recordAsk(asked: Fields | undefined): void {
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
		this.#defer(() => queueMicrotask(() => this.onAsked?.(ask)));
	}

	/** Runs code that may call the application, once the caller has finished its own work. */
	#defer(callback: () => void): void {
		if (this.#delegation) this.#delegation.defer(callback);
		else void Promise.resolve().then(callback);
	}

	lastFailure(): string {
		return this.#lastFailure;
	}

	/** The pending request to release the lock, if any. */
	get asked(): Ask | undefined {
		this.#core.delegate?.receive();
		this.#takeNews();
		return this.#asked;
	}

	// The end.

	onEnd(why: Error): void {
		const hasExpired = why instanceof LeaseLostError && why.code === "lease_expired";
		if (!hasExpired || !this.isWorking) this.#stop();
	}

	/** Ends the lease and its renewals permanently. The reason of the first call remains. */
	finish(why: Error): void {
		this.#stop();
		this.validity.end(why);
	}

	/** Ends the lease at its owner's request. Returns the reason if it had already ended. */
	release(): Error | undefined {
		const before = this.validity.endReason();
		this.finish(before ?? this.#releasedError());
		return before;
	}

	#releasedError(): LeaseReleasedError {
		return new LeaseReleasedError("lease_released", `${this.validity.what} was released.`);
	}

	/**
	 * Records that a task's final report begins. From now on, a renewal that finds the claim ended
	 * may have overtaken the report's response, and only that response says whether the claim was
	 * lost.
	 */
	beginReport(): void {
		this.isWorking = false;
		if (this.validity.endReason()) this.#stop();
		this.#isReporting = true;
	}

	get isReporting(): boolean {
		return this.#isReporting;
	}

	#stop(): void {
		if (this.#isStopped) return;
		this.#isStopped = true;

		this.#core.keeper.remove(this);
		this.#delegation?.end();
		this.#delegation = undefined;
		this.#check?.end();

		if (this.#session) this.#session.#check?.locks.delete(this);
		if (this.#tracked) this.#core.untrack(this.#tracked);
	}
}
