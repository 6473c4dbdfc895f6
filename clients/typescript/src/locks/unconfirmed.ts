import type { Result } from "../call/result.js";
import { meansLost } from "../values/problem.js";

/** Whether the server has responded that the lock key is released or holds nothing. */
export function confirmsRelease(result: Result): boolean {
	return result.kind === "success" || (result.kind === "rejected" && meansLost(result.problem));
}

/**
 * The releases that a session retries after each renewal. A lock in a session never expires by
 * itself, so a lost release would block it for as long as the session lasts.
 */
export class UnconfirmedReleases {
	readonly #now: () => number;
	/** The release of each lock key. */
	readonly #releases = new Map<
		string,
		{ readonly send: () => Promise<Result>; readonly until: number }
	>();
	#inFlight: { readonly key: string; readonly result: Promise<Result> } | undefined;

	constructor(now: () => number) {
		this.#now = now;
	}

	/** Adds a release. For the first `persistFor` ms, it is retried even if it finds nothing. */
	add(key: string, send: () => Promise<Result>, persistFor = 0): void {
		this.#releases.set(key, { send, until: this.#now() + persistFor });
	}

	/**
	 * Stops retrying a release, because the application acquires with its lock key again. Resolves
	 * when no retry is in flight, since that could release the new lease.
	 */
	async withdraw(key: string): Promise<void> {
		this.#releases.delete(key);
		if (this.#inFlight?.key === key) await this.#inFlight.result;
	}

	/** Sends the releases one after another, until one stays unconfirmed or the session has ended. */
	async retry(session: AbortSignal): Promise<void> {
		if (this.#inFlight) return;

		for (const key of [...this.#releases.keys()]) {
			if (session.aborted) return;
			const release = this.#releases.get(key);
			if (!release) continue; // withdrawn meanwhile

			this.#inFlight = { key, result: release.send() };
			const result = await this.#inFlight.result;
			this.#inFlight = undefined;

			const isOver =
				result.kind === "success" || (confirmsRelease(result) && this.#now() >= release.until);
			if (!this.#releases.delete(key) || isOver) continue;
			this.#releases.set(key, release); // at the end, so that it cannot starve the others
			if (!confirmsRelease(result)) return;
		}
	}
}
