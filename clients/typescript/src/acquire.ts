import { type Answer, faultOf, type Request, type Result } from "./call.js";
import type { Core, Freeing } from "./core.js";
import { RefusedError } from "./errors.js";
import { describe, freeRequest, isUsedUp, Lease, lockPath } from "./lease.js";
import type { Members } from "./members.js";
import { checkedKey, type CountOptions, kindOf, type LockOptions, type Place, type Want, wantedOf } from "./options.js";
import type { Session } from "./session.js";
import { makeKey, milliseconds, shown } from "./values.js";
import { Waiting } from "./waiting.js";

/**
 * The default TTL. It is sent explicitly where it matters, because a server's default may be less.
 */
export const DEFAULT_TTL = 30_000;

/** How often an acquire restarts with a new lock key if its grant ended before it was received. */
const MOST_ANEW = 3;

/** How long to wait before releasing again, in case a request on a lost connection arrives late. */
const STRAY_PAUSE = 1_000;

/** The request field for several locks: `names` acquires all of them, `any` some of a pool. */
type Several = "names" | "any";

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
	core: Core,
	wants: readonly Want[],
	several: Several | undefined,
	o: LockOptions & CountOptions,
	session?: Session,
): Promise<Lease> {
	const acquiring = new Acquiring(core, wants, several, o, session);
	core.meeting.begin();
	const forget = o.key === undefined ? core.leaveBehind(() => acquiring.leaving()) : () => undefined;
	try {
		for (let anew = 0; ; anew++) {
			const lease = await acquiring.run(anew < MOST_ANEW);
			if (lease) return lease;
		}
	} finally {
		forget();
	}
}

/** An acquire in progress: a sequence of requests with one lock key. */
class Acquiring {
	readonly #core: Core;
	readonly #o: LockOptions;
	readonly #session: Session | undefined;
	readonly #names: readonly string[];
	readonly #several: Several | undefined;
	readonly #path: string;
	readonly #body: object;
	readonly #waiting: Waiting;
	#key: string;
	/** The server may have a lease or a waiter under the lock key. */
	#left = false;

	constructor(core: Core, wants: readonly Want[], several: Several | undefined, o: LockOptions & CountOptions, session: Session | undefined) {
		if (!Array.isArray(wants)) throw new RefusedError("invalid_field", `Several locks are a list, such as ["a", "b"], and not ${shown(wants)}.`);
		const wanted = wants.map(wantedOf);
		const [first] = wanted;
		if (!first) throw new RefusedError("invalid_field", "No lock is named.");
		const ttl = o.ttl === undefined ? undefined : milliseconds("ttl", o.ttl);
		if (ttl !== undefined && session) throw new RefusedError("invalid_field", "A lock of a session has no ttl of its own.");
		const wait = o.wait === undefined ? Infinity : milliseconds("wait", o.wait);
		const delay = o.lockDelay === undefined ? undefined : milliseconds("lockDelay", o.lockDelay) / 1000;
		this.#core = core;
		this.#o = o;
		this.#session = session;
		this.#names = wanted.map(({ name }) => name);
		this.#several = several;
		this.#path = several ? "/v1/locks" : lockPath(first.name);
		this.#body = {
			...(several ? { [several]: wanted, count: o.count } : kindOf(o)),
			...(ttl !== undefined && { ttl: ttl / 1000 }),
			...(delay !== undefined && { lock_delay: delay }),
			...(session && { session: session.id }),
			...((o.owner ?? !session) && { owner: o.owner ?? core.settings.owner }),
			...(o.metadata && { metadata: o.metadata }),
		};
		this.#waiting = new Waiting(core.platform, session?.keeper.ttl ?? ttl ?? DEFAULT_TTL, wait);
		this.#key = checkedKey(o.key) ?? makeKey(core.platform);
	}

	/** Returns the request that releases the queue position, or a grant that has just been made. */
	leaving(): Freeing {
		return freeRequest(this.#several === "any" ? "/v1/holds" : lockPath(this.#names[0] ?? ""), this.#key);
	}

	/**
	 * Polls until the lock is granted. Returns `undefined` to restart, if `mayRestart` allows it.
	 */
	async run(mayBeginAnew: boolean): Promise<Lease | undefined> {
		for (;;) {
			this.#session?.check();
			const result = await this.#core.call(this.#request(), this.#o.signal);
			if (result.kind === "answer") {
				this.#left = true;
				if (!result.members.flag("waiting")) return this.#granted(result, mayBeginAnew);
				this.#tell(result.members);
			} else if (this.#session && isUsedUp(result)) {
				this.#session.skipNumbers();
				this.#left = true; // a retry with the same lock key reveals the outcome
			} else {
				this.#left = (this.#left && result.kind === "none") || result.unsure;
				const isSpent = result.kind === "refusal" && result.problem.code === "key_spent";
				if (isSpent && this.#beginsAnew(mayBeginAnew)) return undefined;
				this.#giveUp(result.settled);
				throw faultOf(describe(this.#names), result);
			}
		}
	}

	/**
	 * Switches to a new lock key after a grant ended before it was received, and returns whether it
	 * did. With the caller's own key or in a session, the caller gets the error instead.
	 */
	#beginsAnew(may: boolean): boolean {
		if (!may || this.#o.key || this.#session || this.#waiting.over) return false;
		this.#key = makeKey(this.#core.platform);
		this.#left = false;
		return true;
	}

	/** Builds the next long poll for the remaining wait. */
	#request(): Request {
		const { wait, poll, answerIn } = this.#waiting.next();
		return {
			method: "POST",
			path: this.#path,
			body: { ...this.#body, key: this.#key, ...(wait !== 0 && { wait, poll }) },
			headers: { ...this.#session?.nextNumber() },
			answerIn,
			patience: this.#core.settings.patience,
			waits: this.#waiting,
			lingers: true,
			accept: (members) => {
				if (members.text("key") !== this.#key) throw new Error("the answer is not for this request");
				if (!members.flag("waiting") && !Number.isSafeInteger(members.number("token"))) throw new Error("the token cannot be read");
			},
		};
	}

	#tell(members: Members): void {
		if (this.#o.onPlace) queueMicrotask(() => this.#o.onPlace?.(placeOf(members)));
	}

	/** Turns a grant into a lease. */
	async #granted({ sent, members, from }: Answer, mayBeginAnew: boolean): Promise<Lease | undefined> {
		const session = this.#session;
		const locks = this.#several ? members.objects("names").map((lock) => [lock.text("name"), lock] as const) : this.#names.map((name) => [name, members] as const);
		const lease = new Lease(this.#core, { locks: new Map(locks), key: this.#key, members, session, onAsked: this.#o.onAsked, isBrought: this.#o.key !== undefined });
		const { signal } = this.#o;
		try {
			await this.#core.meeting.check(from);
			if (session) {
				session.take(lease);
			} else {
				lease.keeper.acknowledge(sent, members);
				await lease.keeper.begin(signal);
			}
			return lease;
		} catch (error) {
			this.#giveUp();
			if (!signal?.aborted && !(error instanceof RefusedError) && this.#beginsAnew(mayBeginAnew)) return undefined;
			throw error;
		}
	}

	/** Releases in the background any queue position or lease that the acquire may have left. */
	#giveUp(settled: Promise<unknown> = Promise.resolve()): void {
		if (this.#left && !this.#o.key) giveUp(this.#core, settled, this.leaving());
	}
}

export function placeOf(members: Members): Place {
	return {
		position: members.number("position"),
		queueLength: members.number("queue_length"),
		expectedWaitMs: members.ms("expected_wait"),
	};
}

/**
 * Releases in the background what abandoned requests may have left.
 *
 * If the server finds nothing, the release may have overtaken those requests. It is therefore sent
 * again when they have finished, and once more after a pause for requests whose connection was
 * lost.
 */
export function giveUp(core: Core, settled: Promise<unknown>, request: Omit<Request, "patience">): void {
	const isDone = (result: Result) => result.kind !== "refusal" || result.problem.code !== "not_held";
	core.later(async () => {
		if (isDone(await core.free(request))) return;
		await settled;
		if (isDone(await core.free(request))) return;
		await new Promise<void>((resolve) => void core.platform.after(STRAY_PAUSE, resolve));
		await core.free(request);
	});
}
