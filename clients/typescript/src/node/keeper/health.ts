import type { News } from "../../keeper/renewable.js";

/**
 * Compares the renewal thread's results for one client with those of the event loop.
 *
 * A thread that cannot connect goes unnoticed until the loop is blocked, so that deserves a warning.
 * An outage does not, although either keeper may be the first to succeed after it. The warning
 * therefore needs a request of the thread that has failed between two successes of the event loop.
 */
export class ThreadHealth {
	readonly #warn: (warning: string) => void;
	#hasSucceeded = false;
	#hasFailed = false;
	#hasWarned = false;
	/** When the event loop first renewed something since the thread's last success. */
	#coveredSince = Infinity;
	/** Why a request has failed that the thread sent after that. */
	#failure: string | undefined;

	constructor(warn: (warning: string) => void) {
		this.#warn = warn;
	}

	/**
	 * Whether the event loop should renew without waiting for the thread. Each of its renewals restarts
	 * the thread's pause, so the thread may then never be due again. The event loop's success therefore
	 * resets this, until the thread has failed after such a success, and so has shown that it is at fault.
	 */
	get hasOnlyFailed(): boolean {
		return this.#hasFailed && !this.#hasSucceeded;
	}

	/** Records what the thread has learned about a lease. */
	recordNews(news: News): void {
		if (news.kind === "failed") {
			this.#hasFailed = true;
			if (news.sent > this.#coveredSince) this.#failure = news.why;
		} else if (news.kind === "renewed") {
			this.#hasSucceeded = true;
			this.#coveredSince = Infinity;
			this.#failure = undefined;
		}
	}

	/** Records that the event loop has renewed something at this time. */
	recordOwnRenewal(now: number): void {
		this.#coveredSince = Math.min(this.#coveredSince, now);
		if (this.#failure === undefined) {
			this.#hasFailed = false;
			return;
		}
		if (this.#hasWarned) return;

		this.#hasWarned = true;
		this.#warn(
			"only the event loop's renewals succeed, so a blocked event loop can cost a lease " +
				`(patches to http or dns do not reach the renewal thread): ${this.#failure}`,
		);
	}
}
