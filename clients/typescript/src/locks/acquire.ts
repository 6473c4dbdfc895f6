// Acquires a lock so that a failure leaves nothing behind. That is hard because the server can
// grant a lock whose response never arrives. The client therefore chooses the lock key itself, and
// can release whatever that key has got.
//
// For example, a caller waits up to 10 s. Its first poll gets a queue position at 1 s. At 2 s the
// caller cancels, while the second poll is in flight and the lock is just being granted to it. The
// call throws at once, and the lock key is released in the background, so the next waiter gets the
// lock. Without that release, it would have to wait for the whole TTL of 30 s. A lock in a session
// would never expire at all, so there the session keeps retrying a release that has failed.
import type { Request } from "../call/call.js";
import type { ReleaseRequest } from "../call/core.js";
import {
	errorOf,
	type Failure,
	isVerdictOnKey,
	type Result,
	type Success,
} from "../call/result.js";
import { Waiting } from "../call/waiting.js";
import type { RenewingCore } from "../keeper/renewing-core.js";
import { installedHooks, type Losable } from "../transport/hooks.js";
import { LeaseLostError, RefusedError } from "../values/errors.js";
import type { Fields } from "../values/fields.js";
import {
	type AcquireOptions,
	checkedKey,
	kindOf,
	maxHoldOf,
	type Place,
	requestFieldsOf,
	type Want,
	wantedOf,
} from "../values/options.js";
import { checkSpelling } from "../values/spelling.js";
import { lockPath, makeKey, milliseconds, shown } from "../values/values.js";
import { describe, isStaleSequence, Lease, type ParentSession, releaseRequest } from "./lease.js";

/**
 * The TTL that the client assumes if the caller gives none. Only a session sends it. A lock or a
 * task gets the server's default, which is less on a server with a lower `--max-ttl`.
 */
export const DEFAULT_TTL = 30_000;

/** Returns the TTL that these options request, in milliseconds. */
export function requestedTTLOf({ ttl }: Pick<AcquireOptions, "ttl">): number {
	return ttl === undefined ? DEFAULT_TTL : milliseconds("ttl", ttl);
}

/** How often in a row an acquire takes a new lock key because its grant ended before it arrived. */
export const MAX_RESTARTS = 3;

/** How long to wait before releasing again, in case a request on a lost connection arrives late. */
const LATE_REQUEST_DELAY = 1_000;

/**
 * How long a session expects that an unanswered acquire may still arrive, for example from a node
 * that was paused.
 */
const LATE_ACQUIRE_WINDOW = 120_000;

/** The request field for several locks: `names` acquires all of them, `any` some of a pool. */
type MultiField = "names" | "any";

/**
 * Acquires one or more locks, on their own or in a session.
 *
 * 1. Long-poll until the lock is granted or the wait expires. Every request carries the same lock
 *    key, which makes retries idempotent and keeps the queue position.
 * 2. Check that all configured servers belong to one cluster.
 * 3. If the response was slow, renew the lease, so that the caller gets at least half of the TTL.
 *
 * After a failure, any lease or queue position that may remain is released in the background,
 * unless the caller supplied the lock key.
 */
export async function acquire(
	core: RenewingCore,
	wants: readonly Want[],
	multi: MultiField | undefined,
	options: AcquireOptions,
	session?: ParentSession,
): Promise<Lease> {
	const acquisition = new Acquisition(core, wants, multi, options, session);
	checkSpelling("lock", options);
	for (const want of wants) checkSpelling("want", want);

	// The cluster IDs are fetched while the acquire waits, so that checking them rarely delays it.
	core.clusterCheck.start();

	// If the process exits during the wait, it gives up its queue position.
	const dispose =
		options.key === undefined
			? core.releaseOnAbruptExit(() => acquisition.releaseRequest())
			: () => undefined;

	try {
		// The session may still be retrying the release of this lock key's previous lease.
		if (session && options.key !== undefined) await session.unconfirmed.withdraw(options.key);

		let lease = await acquisition.run();
		while (lease === "restart") lease = await acquisition.run();

		dispose();
		installedHooks()?.onGrant?.(losable(lease));
		return lease;
	} catch (error) {
		dispose();
		await core.platform.exitListenersRemoved?.();
		throw error;
	}
}

/** Returns the handle by which a test breaks a lease. */
function losable({ names, token, renewal }: Lease): Losable {
	const why = `${describe(names)} is lost: the test has broken it.`;
	return { names, token, lose: () => renewal.finish(new LeaseLostError("broken", why)) };
}

function checkNoSessionOption(options: AcquireOptions): void {
	const option = (["ttl", "maxHold"] as const).find((name) => options[name] !== undefined);
	if (!option) return;

	throw new RefusedError(
		"invalid_field",
		`A lock in a session has no ${option} of its own: pass it to client.session instead.`,
	);
}

/**
 * An acquire in progress: a sequence of long polls with one lock key, until a restart replaces it.
 *
 * `#mayExist` decides whether a failure needs a release. It starts as false, and each poll updates
 * it by the first row that applies:
 *
 * | The poll ends with | `#mayExist` |
 * |---|---|
 * | A queue position or a grant | true |
 * | In a session, a stale sequence number | true |
 * | Any failure, with an attempt that may have applied, or with `#mayArriveLate` | true |
 * | The server's verdict on the lock key, such as `held` or `deadlock` | false |
 * | Any other failure, such as an outage or a cancellation | As before |
 */
class Acquisition {
	readonly #core: RenewingCore;
	readonly #options: AcquireOptions;
	readonly #session: ParentSession | undefined;
	readonly #names: readonly string[];
	readonly #multi: MultiField | undefined;
	readonly #path: string;
	readonly #body: object;
	readonly #waiting: Waiting;
	readonly #maxHold: number;
	#key: string;
	/** The caller has supplied the lock key, so it is neither replaced nor released here. */
	readonly #isCallersKey: boolean;
	/** The server may have a lease or a waiter under the lock key. */
	#mayExist = false;
	/**
	 * In a session, an attempt of any poll so far may have taken effect without a response. A paused
	 * node can carry it out even after a verdict, and after a release that has found nothing. The
	 * session would then renew that lock for good.
	 */
	#mayArriveLate = false;
	/** The restarts since the last queue position. */
	#restarts = 0;

	constructor(
		core: RenewingCore,
		wants: readonly Want[],
		multi: MultiField | undefined,
		options: AcquireOptions,
		session: ParentSession | undefined,
	) {
		if (!Array.isArray(wants)) {
			throw new RefusedError(
				"invalid_field",
				`The locks must be an array, such as ["a", "b"], got ${shown(wants)}.`,
			);
		}
		const wanted = wants.map((want: Want) => wantedOf(want, options));
		const [first] = wanted;
		if (!first) throw new RefusedError("invalid_field", "The array of locks is empty.");

		const ttl = requestedTTLOf(options);
		if (session) checkNoSessionOption(options);
		const wait = options.wait === undefined ? Infinity : milliseconds("wait", options.wait);

		this.#core = core;
		this.#options = options;
		this.#session = session;
		this.#names = wanted.map(({ name }) => name);
		this.#multi = multi;
		this.#maxHold = maxHoldOf(options);

		this.#path = multi ? "/v1/locks" : lockPath(first.name);
		this.#body = {
			...(multi ? { [multi]: wanted, count: options.count } : kindOf(options)),
			...(session ? { session: session.ownId } : { owner: core.settings.owner }),
			...requestFieldsOf(options),
		};

		const expectedTTL = session?.renewal.validity.timing.ttl ?? ttl;
		this.#waiting = new Waiting(core.platform, expectedTTL, wait);
		this.#key = checkedKey(options.key) ?? makeKey(core.platform);
		this.#isCallersKey = options.key !== undefined;
	}

	/** Returns the request that releases the queue position, or a grant that has just been made. */
	releaseRequest(): ReleaseRequest {
		// Any lock of a pool may have been granted, so only the lock key can identify the lease.
		return releaseRequest(
			this.#multi === "any" ? "/v1/holds" : lockPath(this.#names[0] ?? ""),
			this.#key,
		);
	}

	/**
	 * Polls with the current lock key until the lock is granted. After `"restart"`, the grant had
	 * ended before it arrived, and the next run has a new lock key.
	 */
	async run(): Promise<Lease | "restart"> {
		for (;;) {
			this.#checkSession();
			const result = await this.#core.call(this.#nextPoll(), this.#options.signal);
			if (this.#session && result.mayHaveApplied) this.#mayArriveLate = true;

			if (result.kind === "success") {
				this.#mayExist = true;
				if (!result.fields.flag("waiting")) return this.#handleGrant(result);
				this.#handleQueuePosition(result.fields);
			} else if (this.#session && isStaleSequence(result)) {
				this.#session.skipSequences();
				this.#mayExist = true; // a retry with the same lock key reveals the outcome
			} else {
				return this.#handleFailure(result);
			}
		}
	}

	/**
	 * Throws if the session has ended here. The server may not know that yet, and still grant the
	 * lock.
	 */
	#checkSession(): void {
		try {
			this.#session?.check();
		} catch (error) {
			if (this.#mayExist) this.#abandon();
			throw error;
		}
	}

	/** Builds the next long poll for the remaining wait. */
	#nextPoll(): Request {
		const { wait, poll, pollMs } = this.#waiting.next();
		const ttl = this.#waiting.establishedTTL;
		const session = this.#session;
		// A queued candidate retries for as long as an outage lasts.
		const retriesForAtLeast = this.#options.isCampaign && this.#waiting.isQueued ? Infinity : ttl;

		return {
			method: "POST",
			path: this.#path,
			body: { key: this.#key, ...this.#body, ...(wait !== 0 && { wait, poll }) },
			headers: this.#options.isCampaign ? { "Lock-Election": "true" } : {},
			// The server rejects a sequence number that many others have overtaken, as they would in
			// the connection queue.
			lateHeaders: session && (() => session.nextSequence()),
			pollMs,
			...this.#core.retryPolicy(ttl, retriesForAtLeast),
			waits: this.#options.failsFast
				? this.#waiting
				: this.#core.waitThatLimitsRetries(this.#waiting),
			lingers: true,
			onAllFailed: this.#options.onAllFailed,
			accept: (fields) =>
				fields.text("key") === this.#key && (fields.flag("waiting") || fields.number("token") > 0),
		};
	}

	#handleQueuePosition(fields: Fields): void {
		this.#waiting.isQueued = true;
		this.#restarts = 0;
		if (this.#options.onPlace) queueMicrotask(() => this.#options.onPlace?.(placeOf(fields)));
	}

	/** Turns a grant into a lease. If that fails, it releases the grant, and restarts or throws. */
	async #handleGrant({ sent, fields, from }: Success): Promise<Lease | "restart"> {
		const session = this.#session;
		const locks = this.#multi
			? fields.objects("names").map((lock) => [lock.text("name"), lock] as const)
			: this.#names.map((name) => [name, fields] as const);
		const lease = new Lease(this.#core, {
			locks: new Map(locks),
			key: this.#key,
			fields,
			session,
			onAsked: this.#options.onAsked,
			isCallersKey: this.#isCallersKey,
		});

		const { signal } = this.#options;
		try {
			await this.#core.clusterCheck.check(from);
			if (session) {
				session.check();
				lease.renewal.joinSession(lease.token);
			} else {
				const requestedTTL = requestedTTLOf(this.#options);
				await lease.keep({ sent, requestedTTL, fields }, signal, this.#maxHold);
			}
			return lease;
		} catch (error) {
			this.#abandon();

			// A new grant would not help against a cancellation, a wrong setting or a wrong cluster.
			const isFinal = signal?.aborted === true || error instanceof RefusedError;
			if (!isFinal && this.#mayRestart()) return this.#restart();
			throw error;
		}
	}

	/** Restarts if the lock key is spent. Otherwise it undoes the acquire, and throws its error. */
	#handleFailure(result: Failure): "restart" {
		const isVerdict = isVerdictOnKey(result);
		if (isVerdict) this.#mayExist = false;
		if (result.mayHaveApplied || this.#mayArriveLate) this.#mayExist = true;

		const isKeySpent = result.kind === "rejected" && result.problem.code === "key_spent";
		if (isKeySpent && this.#mayRestart()) return this.#restart();

		if (this.#mayExist) {
			this.#abandon(result.attemptsEnded);
		} else if (result.problem && !isVerdict) {
			// A server that shuts down rejects the poll, but keeps the waiter. On its own, that waiter
			// soon lapses. In a session, it would get the lock and keep it.
			this.#leaveToSession();
		}
		throw errorOf(describe(this.#names), result);
	}

	/** With the caller's own lock key or in a session, the caller gets the error instead. */
	#mayRestart(): boolean {
		if (this.#isCallersKey || this.#session) return false;
		return this.#restarts < MAX_RESTARTS && !this.#waiting.over;
	}

	/** Switches to a new lock key, after a grant has ended before the caller could use it. */
	#restart(): "restart" {
		this.#restarts++;
		this.#key = makeKey(this.#core.platform);
		this.#mayExist = false;
		return "restart";
	}

	/**
	 * Releases in the background the queue position or lease that the lock key may have. If no
	 * release succeeds, a session goes on trying.
	 */
	#abandon(attemptsEnded: Promise<unknown> = Promise.resolve()): void {
		if (this.#isCallersKey) return;

		const request = this.releaseRequest();
		this.#core.background(async () => {
			const result = await releaseAbandoned(this.#core, request, attemptsEnded);
			if (result.kind !== "success") void attemptsEnded.then(() => this.#leaveToSession());
		});
	}

	/** Has the session, if there is one, release the lock key after each of its renewals. */
	#leaveToSession(): void {
		if (this.#isCallersKey || !this.#session) return;

		const release = () => this.#core.sendRelease(releaseRequest("/v1/holds", this.#key));
		const persistFor = this.#mayArriveLate ? LATE_ACQUIRE_WINDOW : 0;
		this.#session.unconfirmed.add(this.#key, release, persistFor);
	}
}

export function placeOf(fields: Fields): Place {
	return {
		position: fields.number("position"),
		queueLength: fields.number("queue_length"),
		expectedWaitMs: fields.ms("expected_wait"),
	};
}

/**
 * Releases what the attempts of a failed acquire may have left, and returns the last result.
 *
 * If the server finds nothing, the release may have overtaken those attempts. It is therefore sent
 * again when they have ended, and once more after a pause, for an attempt whose connection was
 * lost.
 */
async function releaseAbandoned(
	core: RenewingCore,
	request: ReleaseRequest,
	attemptsEnded: Promise<unknown>,
): Promise<Result> {
	const first = await core.sendRelease(request);
	if (!foundNothing(first)) return first;

	await attemptsEnded;
	const second = await core.sendRelease(request);
	if (!foundNothing(second)) return second;

	await new Promise<void>((resolve) => void core.platform.after(LATE_REQUEST_DELAY, resolve));
	return core.sendRelease(request);
}

function foundNothing(result: Result): boolean {
	return result.kind === "rejected" && result.problem.code === "not_held";
}
