import type { Assignment, DelegatedLease, Delegation } from "./delegation.js";
import { CHECK_INTERVAL } from "./keeper.js";
import type { News, Renewable } from "./renewable.js";
import type { RenewingCore } from "./renewing-core.js";
import type { Results } from "./results.js";
import { SessionCheck, type SessionLock } from "./session-check.js";
import type { Subject } from "./subject.js";
import { timeLeftOf, type Timing } from "./timing.js";
import type { Validity } from "./validity.js";

/** What a registration needs from its lease. */
interface Registered {
	readonly validity: Validity;
	readonly results: Readonly<Results>;
	readonly isStopped: boolean;
	/** See {@link timeLeftOf}. */
	readonly outlivesExpiry: boolean;
}

/**
 * One lease's entry in the event loop's keeper and in the renewal thread. It tells them what to
 * renew, and passes their news to the lease's {@link Results}.
 */
export class Registration implements Renewable, DelegatedLease {
	readonly subject: Subject;
	readonly timing: Timing;
	readonly #core: RenewingCore;
	readonly #lease: Registered;
	/** For a session, the check of its locks. */
	readonly #check: SessionCheck | undefined;
	/** For a lock in a session, that session, and the lock's entry in its check. */
	#membership: { readonly session: Registration; readonly lock: SessionLock } | undefined;
	#delegation: Delegation | undefined;

	constructor(core: RenewingCore, subject: Subject, lease: Registered) {
		this.#core = core;
		this.subject = subject;
		this.timing = lease.validity.timing;
		this.#lease = lease;
		if ("session" in subject) this.#check = new SessionCheck(core, subject);
	}

	/** Has the keepers renew the lease. */
	add(): void {
		this.#delegation = this.#core.delegate?.add(this);
		this.#core.keeper.update(this);
	}

	/** Has the keepers check a lock after each renewal of its session. */
	addToSession(session: Registration, token: number): void {
		const lock = { subject: this.subject, token, apply: (news: News) => this.apply(news) };
		this.#membership = { session, lock };
		session.#check?.locks.add(lock);
		this.#delegation = this.#core.delegate?.add(this);
	}

	remove(): void {
		this.#core.keeper.remove(this);
		this.#delegation?.end();
		this.#delegation = undefined;
		this.#check?.end();
		if (this.#membership) this.#membership.session.#check?.locks.delete(this.#membership.lock);
	}

	assignment(): Assignment {
		const { subject, timing } = this;
		const membership = this.#membership;
		const session = membership && membership.session.#delegation;
		if (session) return { subject, token: membership.lock.token, session: session.id };
		return { subject, timing, now: this.#core.platform.now() };
	}

	refresh(now: number): void {
		this.#takeNews();

		// After a system suspend, the validity's own timer is late, and the next step may be too.
		const left = timeLeftOf(this.timing, now, false);
		if (left <= CHECK_INTERVAL) this.defer(() => this.#lease.validity.checkDeadline());
	}

	timeLeft(now: number): number {
		return this.#lease.results.loss ? 0 : timeLeftOf(this.timing, now, this.#lease.outlivesExpiry);
	}

	async checkLocks(): Promise<void> {
		await this.#check?.run(this.timing.ttl);
	}

	/** Applies news from this thread. */
	apply(news: News): void {
		if (this.#lease.isStopped) return;

		this.receiveNews();
		this.#record(news);
		if (news.kind === "renewed") this.#delegation?.update();
		if (news.kind === "lost") this.defer(() => void this.#lease.validity.detectEnd());
	}

	onNews(): void {
		this.#lease.validity.detectEnd();
		// The lease may be due sooner now, because the thread's requests fail.
		if (!this.#lease.isStopped && !this.#membership) this.#core.keeper.update(this);
	}

	/** Records all that the renewal thread has posted, without a turn of the event loop. */
	receiveNews(): void {
		this.#core.delegate?.receive();
		this.#takeNews();
	}

	#takeNews(): void {
		for (const news of this.#delegation?.takeNews() ?? []) this.#record(news);
	}

	#record(news: News): void {
		const { ttl } = this.timing;
		this.#lease.results.record(news);
		if (this.timing.ttl >= ttl) return;

		// The timers are set for the longer TTL.
		this.#core.keeper.update(this);
		this.defer(() => this.#lease.validity.checkDeadline());
	}

	/** Runs code that may call the application, once the caller has finished its own work. */
	defer(callback: () => void): void {
		if (this.#delegation) this.#delegation.defer(callback);
		else void Promise.resolve().then(callback);
	}
}
