import type { Core } from "../call/core.js";
import { type Fields, having } from "../values/fields.js";
import { meansLost, type Problem } from "../values/problem.js";
import { renewal, type Subject } from "./renewal.js";

/** A session, or one of its locks. */
interface Checked {
	readonly subject: Subject;
	/** Aborts when it ends. */
	readonly signal: AbortSignal;
}

interface CheckedLock extends Checked {
	/** The session still holds the lock. `ask` is the pending request to release it, if any. */
	recordListing(ask: Fields | undefined): void;
	recordLoss(problem: Problem): void;
}

/**
 * Detects the locks of a session that an operator has broken or another client has asked for.
 * Session renewals report neither.
 *
 * Checks run beside the renewals and beside each other. Each request gets one TTL, so that it
 * outlasts any delay that the session itself survives.
 */
export class SessionCheck {
	readonly #core: Core;
	readonly #session: Checked & { readonly ttl: number };
	/** When the newest listing of the session's locks was requested. */
	#listed = -Infinity;

	constructor(core: Core, session: Checked & { readonly ttl: number }) {
		this.#core = core;
		this.#session = session;
	}

	async run(held: readonly CheckedLock[]): Promise<void> {
		const { subject, ttl, signal } = this.#session;
		const result = await this.#core.lister.call(
			{
				method: "GET",
				path: subject.path,
				needsLease: true,
				retryTimeout: ttl,
				accept: having("locks"),
			},
			signal,
		);

		// An older listing could bring back a release request that has been replaced.
		if (result.kind !== "success" || result.sent < this.#listed) return;
		this.#listed = result.sent;

		// The server truncates a long listing, and a lock that is missing from it then means nothing.
		const listed = result.fields.objects("locks");
		const isComplete = result.fields.number("key_count") <= listed.length;
		for (const lock of held) {
			const { token } = lock.subject;
			const entry = listed.find((one) => one.flag("held") && one.number("token") === token);
			if (entry) lock.recordListing(entry.object("asked"));
			else if (isComplete) await this.#probe(lock);
		}
	}

	/** Checks one lock by its lock key. Only this is conclusive, as the listing may be outdated. */
	async #probe(lock: CheckedLock): Promise<void> {
		const uselessAfter = this.#core.platform.now() + this.#session.ttl;
		const result = await renewal(this.#core, lock.subject, { uselessAfter, signal: lock.signal });
		if (result.kind === "rejected" && meansLost(result.problem)) lock.recordLoss(result.problem);
	}
}
