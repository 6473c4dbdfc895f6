/* eslint-disable prefer-rest-params -- a rest parameter would let the compiler accept a callback */
import type { Request } from "../call/call.js";
import { errorOf, type Result } from "../call/result.js";
import { Renewal } from "../keeper/renewal.js";
import type { RenewingCore } from "../keeper/renewing-core.js";
import { HeldError } from "../values/errors.js";
import { having } from "../values/fields.js";
import { checkNoCallback } from "../values/misuse.js";
import {
	checkedKey,
	maxHoldOf,
	type OwnerOptions,
	type PoolWant,
	type SessionLockAllOptions,
	type SessionLockAnyOptions,
	type SessionLockOptions,
	type SessionTryOptions,
	type TTLOptions,
	type Want,
} from "../values/options.js";
import { checkSpelling } from "../values/spelling.js";
import { makeKey, sessionPath } from "../values/values.js";
import { acquire, requestedTTLOf } from "./acquire.js";
import { Held, type Lease } from "./lease.js";
import { UnconfirmedReleases } from "./unconfirmed.js";

/** The highest sequence number to skip to. It leaves half of the safe integers for counting. */
const MAX_SKIP = 2 ** 52;

/** The options of `client.session`. */
export type SessionOptions = OwnerOptions &
	TTLOptions & {
		/** Cancels the call. It has no effect on a session that was already returned. */
		readonly signal?: AbortSignal;
	};

/**
 * One lease for many locks, which are renewed, released and lost together.
 *
 * Locks are reentrant: one that is acquired several times becomes free when each of its leases is
 * released. An acquire that would create a cycle of waiters throws a `DeadlockError`.
 */
export class Session extends Held {
	readonly #id: string;
	/**
	 * The caller supplied the session ID, so an earlier process may have used sequence numbers.
	 * Such a session relies on lock keys alone for deduplication.
	 */
	readonly #isCallersKey: boolean;
	#sequence = 0;
	readonly #unconfirmed = new UnconfirmedReleases(() => this.core.platform.now());

	/** @internal */
	constructor(core: RenewingCore, id: string, isCallersKey: boolean) {
		super(core, new Renewal(core, "the session", { session: id }), isCallersKey);

		this.renewal.results.listeners.onRenewed = () => void this.#unconfirmed.retry(this.signal);
		this.#id = id;
		this.#isCallersKey = isCallersKey;
	}

	/** @internal */
	static async open(core: RenewingCore, options: SessionOptions): Promise<Session> {
		checkSpelling("session", options);

		const id = checkedKey(options.key) ?? makeKey(core.platform);
		const maxHold = maxHoldOf(options);
		// esbuild renames a class that refers to itself, and logs would show that name.
		const session = new this(core, id, options.key !== undefined);

		const requestedTTL = requestedTTLOf(options);
		const body = {
			id,
			ttl: requestedTTL / 1000,
			owner: options.owner ?? core.settings.owner,
			...(options.metadata && { metadata: options.metadata }),
		};
		const request: Request = {
			method: "POST",
			path: "/v1/sessions",
			body,
			retryTimeout: core.settings.retryTimeout,
			accept: having("expires_in"),
		};
		const result = await core.call(request, options.signal);

		try {
			if (result.kind !== "success") throw errorOf("open a session", result);
			await core.clusterCheck.check(result.from);
			const { sent, fields } = result;
			await session.keep({ sent, requestedTTL, fields }, options.signal, maxHold);
		} catch (error) {
			if (!options.key && (result.kind === "success" || result.mayHaveApplied)) {
				core.background(() => session.sendRelease(false));
			}
			throw error;
		}
		return session;
	}

	/** The session ID, which is a secret. */
	get id(): string {
		this.markPassedOn();
		return this.#id;
	}

	/** The session ID, for the client's own requests. @internal */
	get ownId(): string {
		return this.#id;
	}

	/**
	 * Like `client.lock`, in this session.
	 *
	 * It also throws a `DeadlockError` if waiting would create a cycle, and a `LeaseLostError` if
	 * the session is lost.
	 */
	async lock(name: string, options: SessionLockOptions = {}): Promise<Lease> {
		checkNoCallback("lock", arguments);
		return acquire(this.core, [name], undefined, options, this);
	}

	/** Like `client.tryLock`, in this session. */
	async tryLock(name: string, options: SessionTryOptions = {}): Promise<Lease | undefined> {
		checkNoCallback("tryLock", arguments);
		return unlessHeld(this.lock(name, { ...options, wait: "0s" }));
	}

	/**
	 * Like `client.lockAll`, in this session. The session must not already hold any of the locks.
	 */
	async lockAll(wants: readonly Want[], options: SessionLockAllOptions = {}): Promise<Lease> {
		checkNoCallback("lockAll", arguments);
		return acquire(this.core, wants, "names", options, this);
	}

	/** Like `client.lockAny`, in this session. */
	async lockAny(wants: readonly PoolWant[], options: SessionLockAnyOptions = {}): Promise<Lease> {
		checkNoCallback("lockAny", arguments);
		return acquire(this.core, wants, "any", options, this);
	}

	/** Describes the session without revealing its ID. */
	override toString(): string {
		return "the session";
	}

	/** @internal */
	protected override sendRelease(atUnload: boolean): Promise<Result> {
		return this.core.sendRelease({
			method: "DELETE",
			path: sessionPath(this.#id),
			atUnload,
			accept: having("released"),
		});
	}

	/**
	 * Returns the header with the next sequence number, by which the server deduplicates retries
	 * for as long as the session lasts.
	 *
	 * @internal
	 */
	nextSequence(): Record<string, string> {
		if (this.#isCallersKey) return {};

		this.#sequence++;
		return { "Idempotency-Key": String(this.#sequence) };
	}

	/**
	 * Skips sequence numbers that the server has already seen. Doubling passes many of them
	 * quickly. It has a limit, because concurrent requests that overtake each other can cause any
	 * number of skips.
	 *
	 * @internal
	 */
	skipSequences(): void {
		if (this.#sequence < MAX_SKIP) this.#sequence = Math.min(2 * this.#sequence, MAX_SKIP);
	}

	/** @internal */
	get unconfirmed(): UnconfirmedReleases {
		return this.#unconfirmed;
	}
}

/** Converts a `HeldError` into `undefined`. */
export async function unlessHeld(lease: Promise<Lease>): Promise<Lease | undefined> {
	try {
		return await lease;
	} catch (error) {
		if (error instanceof HeldError) return undefined;
		throw error;
	}
}
