import type { Request } from "../call/call.js";
import type { ReleaseRequest } from "../call/core.js";
import { errorOf, rejectionOf, type Result } from "../call/result.js";
import type { ReceivedGrant } from "../keeper/grant.js";
import { Renewal } from "../keeper/renewal.js";
import type { RenewingCore } from "../keeper/renewing-core.js";
import type { Validity } from "../keeper/validity.js";
import type { Platform, Timer } from "../transport/platform.js";
import { invalid, LeaseLostError, LeaseReleasedError } from "../values/errors.js";
import type { Fields } from "../values/fields.js";
import type { Ask } from "../values/info.js";
import { meansLost } from "../values/problem.js";
import { checkOnRead, either, onAbort } from "../values/signals.js";
import { lockPath, quote } from "../values/values.js";
import { confirmsRelease, type UnconfirmedReleases } from "./unconfirmed.js";
import { Usage } from "./usage.js";

/** `Symbol.asyncDispose`, or the fallback that tools such as esbuild use on older runtimes. */
export const asyncDispose: typeof Symbol.asyncDispose =
	(Symbol as { asyncDispose?: typeof Symbol.asyncDispose }).asyncDispose ??
	(Symbol.for("Symbol.asyncDispose") as typeof Symbol.asyncDispose);

/** A resource that is renewed in the background: a lease, a session or a task claim. */
export abstract class Kept {
	/** @internal */
	declare protected readonly core: RenewingCore;
	/** @internal */
	declare readonly renewal: Renewal;

	/** @internal */
	protected constructor(core: RenewingCore, renewal: Renewal) {
		// Not enumerable, so that logging a lease does not expose the API key.
		Object.defineProperties(this, { core: { value: core }, renewal: { value: renewal } });
	}

	/** @internal */
	get validity(): Validity {
		return this.renewal.validity;
	}

	/**
	 * Starts the renewals of a grant. If this throws, the caller must release the grant.
	 *
	 * @internal
	 */
	keep(grant: ReceivedGrant, signal: AbortSignal | undefined, maxHold: number): Promise<void> {
		const { renewal, validity } = this;
		return renewal.start(grant, signal, maxHold, {
			unreleased: () => (this.needsRelease() && !validity.detectEnd() ? validity.what : undefined),
			onOrderlyExit: () => this.onOrderlyExit(),
			finish: (why) => renewal.finish(why),
		});
	}

	/** Returns whether an exit without a release deserves a warning. @internal */
	protected abstract needsRelease(): boolean;

	/** Gives it up, because a browser's page is closing. @internal */
	protected abstract onOrderlyExit(): void;

	/**
	 * Aborts when the lease is lost (with a {@link LeaseLostError} as its reason) or released. Pass it
	 * to all work that needs the lock.
	 *
	 * It aborts before the lease can expire on the server. After a force-release, it aborts at the
	 * next renewal. The lock passes on when you release the lease, unless the operator used `--now`.
	 *
	 * Like `check`, reading its state is right even while the event loop is blocked. Its listeners
	 * are called at such a read, or else when the event loop runs again.
	 */
	get signal(): AbortSignal {
		return checkOnRead(this.validity.signal, () => this.validity.detectEnd());
	}

	/** Returns a signal for the work, which also aborts when the caller's does. @internal */
	signalWith(other: AbortSignal | undefined): ReturnType<typeof either> {
		const both = either(other, this.signal);
		checkOnRead(both.signal, () => this.validity.detectEnd());
		return both;
	}

	/** Whether the lease is valid now. This sends no request. */
	get held(): boolean {
		return this.validity.detectEnd() === undefined;
	}

	/** The milliseconds until the lease ends if no renewal succeeds; 0 if it has ended. */
	get remainingMs(): number {
		return this.validity.detectEnd() ? 0 : this.validity.remaining();
	}

	/**
	 * Throws if the lease has ended. It sends no request, so call it before each protected step.
	 */
	check(): void {
		const endReason = this.validity.detectEnd();
		if (endReason) throw endReason;
	}
}

/** A lease or session, which is held until it is released or lost. */
export abstract class Held extends Kept implements AsyncDisposable {
	#released: Promise<void> | undefined;
	/** The application has supplied or read the secret, so something else can resume or release it. */
	#mayBePassedOn: boolean;

	/** @internal */
	protected constructor(core: RenewingCore, renewal: Renewal, isCallersKey: boolean) {
		super(core, renewal);
		this.#mayBePassedOn = isCallersKey;
	}

	/** Records that the application has read the secret. @internal */
	protected markPassedOn(): void {
		this.#mayBePassedOn = true;
	}

	/** @internal */
	protected override needsRelease(): boolean {
		return !this.#mayBePassedOn;
	}

	/** @internal */
	protected override onOrderlyExit(): void {
		void this.#releaseOnce(true).catch(() => undefined);
	}

	/**
	 * Resolves with the reason when the lease ends. Awaiting this keeps a Node process running,
	 * which a lease alone does not.
	 */
	async over(): Promise<Error> {
		const stop = keepAlive(this.core.platform);
		await new Promise<void>((resolve) => onAbort(this.signal, resolve));
		stop();
		return this.signal.reason as Error;
	}

	/**
	 * Releases the lease. Further calls have no additional effect.
	 *
	 * Throws a {@link LeaseLostError} if the lease was already lost, in which case another client
	 * may have held the lock at the same time. Throws an `UnknownOutcomeError` if no server
	 * acknowledges the release within five seconds, not counting its time in a moving connection
	 * queue; the lease then expires after its TTL. For a lock in a session, the session keeps
	 * retrying the release.
	 */
	release(): Promise<void> {
		return this.#releaseOnce(false);
	}

	/** Releases the lease at the end of an `await using` block. Throws only if it was lost. */
	async [asyncDispose](): Promise<void> {
		try {
			await this.release();
		} catch (error) {
			if (error instanceof LeaseLostError) throw error;
			this.core.warn(error instanceof Error ? error.message : String(error));
		}
	}

	/** Describes the lease without revealing its secret. */
	abstract override toString(): string;

	/** @internal */
	protected abstract sendRelease(atUnload: boolean): Promise<Result>;

	/** Marks the lease as ended by something other than `release`. @internal */
	protected markEnded(): void {
		this.#released = Promise.resolve();
		this.renewal.release();
	}

	#releaseOnce(atUnload: boolean): Promise<void> {
		this.#released ??= this.#end(atUnload);
		return this.#released;
	}

	async #end(atUnload: boolean): Promise<void> {
		const endReason = this.renewal.release();
		if (endReason instanceof LeaseReleasedError) return; // already released with its session

		// Even a lost lease is released, because the server may still hold it.
		const released = this.sendRelease(atUnload);
		this.core.background(() => released);
		const result = await released;
		await this.core.platform.exitListenersRemoved?.();

		if (endReason instanceof LeaseLostError) throw endReason;
		if (result.kind === "success" || endedByEarlierAttempt(result)) return;
		if (!endReason && this.#expiredInQueue(result)) return;
		if (result.kind === "rejected") throw rejectionOf(`release ${String(this)}`, result.problem);
		throw errorOf(`release ${String(this)}`, { ...result, mayHaveApplied: true });
	}

	/**
	 * Whether the release found no lease because it had to queue for a connection. For example, a
	 * lease with 4 s left is released, which stops its renewals, and the request is sent after 6 s.
	 * That is no loss: the lease outlasted the work, and the lock is free.
	 */
	#expiredInQueue(result: Result): boolean {
		return result.wasQueued && this.validity.isPastTTL && foundNoLease(result);
	}
}

/** Keeps the process running until the returned function is called. */
export function keepAlive(platform: Platform): () => void {
	let timer: Timer;
	const again = () => {
		timer = platform.after(3_600_000, again);
	};
	again();
	return () => timer.cancel();
}

/** What a lease needs from the session that holds it. */
export interface ParentSession {
	readonly ownId: string;
	readonly renewal: Renewal;
	readonly unconfirmed: UnconfirmedReleases;
	check(): void;
	nextSequence(): Record<string, string>;
	skipSequences(): void;
}

/** The data from which a lease is constructed. @internal */
export interface Grant {
	/** The response fields of each lock, by name. */
	readonly locks: ReadonlyMap<string, Fields>;
	readonly key: string;
	readonly fields: Fields;
	readonly session: ParentSession | undefined;
	readonly onAsked: ((ask: Ask) => void) | undefined;
	/** The caller supplied the lock key and may resume the lease after a restart. */
	readonly isCallersKey: boolean;
}

/** A lease on one or more locks. */
export class Lease extends Held {
	/** The names of the locks that are held. */
	readonly names: readonly string[];
	/**
	 * The fencing token: higher than that of every earlier grant on any lock, and below 2^53. Pass
	 * it to the protected resource, which should reject tokens lower than the highest it has seen.
	 * It is not a secret.
	 */
	readonly token: number;
	/** How long the request waited in the queue. */
	readonly waitedMs: number;
	readonly #key: string;
	readonly #session: ParentSession | undefined;
	readonly #locks: ReadonlyMap<string, Fields>;
	readonly #usage: Usage;

	/** @internal */
	constructor(core: RenewingCore, grant: Grant) {
		const { locks, key, fields, session, isCallersKey } = grant;
		const names = [...locks.keys()];
		const token = fields.number("token");

		const what = `${describe(names)}, token ${token}`;
		const subject = { lock: names[0] ?? "", key };
		super(core, new Renewal(core, what, subject, session?.renewal), isCallersKey);

		this.renewal.results.listeners.onAsked = grant.onAsked;
		this.names = names;
		this.token = token;
		this.waitedMs = fields.ms("waited");
		this.#key = key;
		this.#session = session;
		this.#locks = locks;
		this.#usage = new Usage(locks);
	}

	/** The name of the lock, or of the first one if there are several. */
	get name(): string {
		return this.names[0] ?? "";
	}

	/**
	 * The permit numbers of a semaphore, starting at 1. No other holder has the same numbers. With
	 * several locks, these are the first lock's. Empty for a mutex, for a rate limit, and if there
	 * are more than 1000.
	 */
	get permits(): readonly number[] {
		return this.permitsOf(this.name);
	}

	/** Returns the permit numbers for one of several locks. */
	permitsOf(name: string): readonly number[] {
		const lock = this.#locks.get(name);
		if (!lock) {
			throw invalid(
				"invalid_name",
				`This lease is for ${describe(this.names)}, not for ${quote(name)}.`,
			);
		}
		return lock.numbers("permits");
	}

	/**
	 * Reports the actual usage of a rate limit. On release, unused permits are refunded and any
	 * excess is charged. If the lease covers several rate limits, call this once for each `name`.
	 * You can omit the name if only one rate limit has a weight (`take`) above 1.
	 *
	 * Throws a `RefusedError` if the lock is not a rate limit of this lease, or the amount is
	 * invalid.
	 */
	used(slots: number, name?: string): void {
		this.#usage.report(slots, name);
	}

	/** The lock key: the secret that proves ownership. Anyone who has it can renew and release. */
	get key(): string {
		this.markPassedOn();
		return this.#key;
	}

	/** The pending request to release the lock, as of the last renewal. */
	get asked(): Ask | undefined {
		this.renewal.registration.receiveNews();
		return this.renewal.results.asked;
	}

	/**
	 * Transfers the lock to the first waiter with the given owner, ahead of all other waiters.
	 *
	 * Finish using the protected resource first: the successor may already be running when this
	 * resolves. If there is no such waiter, it throws a `RefusedError` with code `no_successor`.
	 *
	 * After a failure, the lease stays valid only if no attempt can have handed the lock over. It is
	 * lost after an unknown outcome, and after a rejection that follows an unanswered attempt.
	 * Release it then, and acquire the lock again.
	 */
	async handOver(to: string): Promise<void> {
		this.check();

		const { ttl } = (this.#session?.renewal ?? this.renewal).validity.timing;
		const request: Request = {
			method: "POST",
			path: `${lockPath(this.name)}/handover`,
			body: { key: this.#key, to },
			needsLease: true,
			...this.core.retryPolicy(ttl),
			accept: isReleased,
		};

		this.renewal.beginHandover();
		const result = await this.core.call(request);
		if (result.kind === "success" || endedByEarlierAttempt(result)) {
			this.markEnded();
			await this.core.platform.exitListenersRemoved?.();
			return;
		}

		if (result.kind === "rejected" && meansLost(result.problem)) {
			this.renewal.registration.apply({ kind: "lost", problem: result.problem });
		}
		this.renewal.endHandover();

		// An attempt without a response may have found a successor, or may still find one.
		if (this.held && result.mayHaveApplied) {
			const why = `${describe(this.names)} is lost: it may have been handed over.`;
			this.renewal.finish(new LeaseLostError("handover_unconfirmed", why));
		}
		throw errorOf(`hand ${describe(this.names)} over to ${quote(to)}`, result);
	}

	/** Describes the lease without revealing its lock key. */
	override toString(): string {
		return describe(this.names);
	}

	/** @internal */
	protected override async sendRelease(atUnload: boolean): Promise<Result> {
		const result = await this.#releaseWithUsage(atUnload);
		if (!confirmsRelease(result)) {
			this.#session?.unconfirmed.add(this.#key, () => this.#releaseWithUsage(false));
		}
		return result;
	}

	async #releaseWithUsage(atUnload: boolean): Promise<Result> {
		const withUsage = this.#usage.releasePath();
		if (withUsage) {
			const result = await this.#releaseWithSequence(withUsage, atUnload);
			if (result.kind !== "rejected" || meansLost(result.problem)) return result;
			// A rejected usage report must not keep the lock held.
			const what = `${describe(this.names)} is released without its usage report`;
			this.core.warn(rejectionOf(what, result.problem).message);
		}

		return this.#releaseWithSequence(lockPath(this.name), atUnload);
	}

	async #releaseWithSequence(path: string, atUnload: boolean): Promise<Result> {
		const request = { atUnload, ...releaseRequest(path, this.#key) };
		if (!this.#session) return this.core.sendRelease(request);

		let mayHaveApplied = false; // an attempt with an earlier number may have released the lock
		for (;;) {
			// A release can be numbered before it queues for a connection, since no acquire overtakes it.
			const headers = {
				"Lock-Key": this.#key,
				"Lock-Session": this.#session.ownId,
				...this.#session.nextSequence(),
			};
			const result = await this.core.sendRelease({ ...request, headers });
			mayHaveApplied ||= result.mayHaveApplied;
			if (!isStaleSequence(result)) return { ...result, mayHaveApplied };
			this.#session.skipSequences();
		}
	}
}

/**
 * Whether a release or a handover has succeeded although it was rejected. If the response to an
 * attempt is lost, the retry finds no lease, because that attempt has ended it.
 */
function endedByEarlierAttempt(result: Result): boolean {
	return result.mayHaveApplied && foundNoLease(result);
}

/** Whether the lease is gone, unless the code `broken` says that an operator has ended it. */
function foundNoLease(result: Result): boolean {
	if (result.kind !== "rejected") return false;
	return meansLost(result.problem) && result.problem.code !== "broken";
}

/** Whether the session has already used this sequence number. Retry with a higher one. */
export function isStaleSequence(result: Result): boolean {
	return (
		result.kind === "rejected" &&
		["request_too_old", "request_mismatch"].includes(result.problem.code)
	);
}

export function describe(names: readonly string[]): string {
	return `lock ${names.map(quote).join(", ")}`;
}

function isReleased(fields: Fields): boolean {
	return fields.flag("released");
}

/** Builds the request that releases the lease or queue position of a lock key. */
export function releaseRequest(path: string, key: string): ReleaseRequest {
	return { method: "DELETE", path, headers: { "Lock-Key": key }, accept: isReleased };
}
