import type { Result } from "./call.js";
import { meansLost } from "./problem.js";

/** Whether the server has responded that the lock key is released or holds nothing. */
export function confirmsRelease(result: Result): boolean {
	return result.kind === "success" || (result.kind === "rejected" && meansLost(result.problem));
}

/**
 * The releases that a session retries after each renewal. A lock in a session never expires by
 * itself, so a lost release would block it for as long as the session lasts.
 */
export class UnconfirmedReleases {
	/** Sends the release of each lock key. */
	readonly #releases = new Map<string, () => Promise<Result>>();
	#inFlight: { readonly key: string; readonly result: Promise<Result> } | undefined;

	add(key: string, release: () => Promise<Result>): void {
		this.#releases.set(key, release);
	}

	/**
	 * Stops retrying a release, because the application acquires with its lock key again. Resolves
	 * when no retry is in flight, since that could release the new lease.
	 */
	async withdraw(key: string): Promise<void> {
		this.#releases.delete(key);
		if (this.#inFlight?.key === key) await this.#inFlight.result;
	}

	/** Sends the releases one after another, until one stays unconfirmed. */
	async retry(): Promise<void> {
		if (this.#inFlight) return;
		for (const [key, release] of this.#releases) {
			this.#inFlight = { key, result: release() };
			const result = await this.#inFlight.result;
			this.#inFlight = undefined;
			if (!this.#releases.delete(key) || confirmsRelease(result)) continue;
			this.#releases.set(key, release); // at the end, so that it cannot starve the others
			return;
		}
	}
}
