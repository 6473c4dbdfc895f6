import type { Core } from "../call/core.js";
import { type Fields, having } from "../values/fields.js";
import { meansLost } from "../values/problem.js";
import type { News } from "./renewable.js";
import { pathOf, renewAlone, type Subject } from "./subject.js";

/** A lock in a session. */
export interface SessionLock {
	readonly subject: Subject;
	/** The fencing token, by which the session lists it. */
	readonly token: number;
	apply(news: News): void;
}

/**
 * Detects the locks of a session that an operator has broken or another client has asked for.
 * Session renewals report neither.
 *
 * Checks run beside the renewals and beside each other. Each request gets one TTL, so that it
 * outlasts any delay that the session itself survives.
 */
export class SessionCheck {
	readonly locks = new Set<SessionLock>();
	readonly #core: Core;
	readonly #session: Subject;
	readonly #ended = new AbortController();
	/** When the newest listing of the session's locks was requested. */
	#listed = -Infinity;

	constructor(core: Core, session: Subject) {
		this.#core = core;
		this.#session = session;
	}

	/** Ends the checks in progress. */
	end(): void {
		this.#ended.abort();
	}

	async run(ttl: number): Promise<void> {
		const held = [...this.locks];
		if (held.length === 0) return;

		const result = await this.#core.call(
			{
				method: "GET",
				path: pathOf(this.#session),
				needsLease: true,
				retryTimeout: ttl,
				accept: having("locks"),
			},
			this.#ended.signal,
		);

		// An older listing could bring back a release request that has been replaced.
		if (result.kind !== "success" || result.sent < this.#listed) return;
		this.#listed = result.sent;

		const listed = result.fields.objects("locks");
		const missing = compare(held, listed);

		// The server truncates a long listing, and a lock that is missing from it then means nothing.
		if (result.fields.number("key_count") > listed.length) return;
		for (const lock of missing) {
			if (this.locks.has(lock)) await this.#probe(lock, ttl);
		}
	}

	/** Checks one lock by its lock key. Only this is conclusive, as the listing may be outdated. */
	async #probe(lock: SessionLock, ttl: number): Promise<void> {
		const limits = { uselessAfter: this.#core.platform.now() + ttl, signal: this.#ended.signal };
		const result = await renewAlone(this.#core, lock.subject, limits);
		if (result.kind === "rejected" && meansLost(result.problem)) {
			lock.apply({ kind: "lost", problem: result.problem });
		}
	}
}

/**
 * Tells the listed locks of their release requests, and returns the locks that may be lost.
 *
 * The listing has no lock keys, and leases can share a fencing token, so they must be counted. For
 * example, the session holds {a, b} and has reentered a. If b is force-released, the fencing token is
 * still listed, but only once.
 */
function compare(held: readonly SessionLock[], listed: readonly Fields[]): SessionLock[] {
	const missing = new Map<number, number>();
	for (const { token } of held) missing.set(token, (missing.get(token) ?? 0) + 1);

	const asks = new Map<number, unknown>();
	for (const entry of listed.filter((one) => one.flag("held"))) {
		const token = entry.number("token");
		missing.set(token, (missing.get(token) ?? 0) - 1);
		asks.set(token, entry.object("asked")?.raw ?? asks.get(token));
	}

	for (const lock of held) {
		if (asks.has(lock.token)) lock.apply({ kind: "listed", ask: asks.get(lock.token) });
	}
	return held.filter(({ token }) => (missing.get(token) ?? 0) > 0);
}
