import type { Renewable } from "./renewable.js";

/**
 * The latest time for the first renewal. The server's findings report a holder that has never
 * renewed, and a third of a long TTL would be too late to prevent that.
 */
const MAX_FIRST_PAUSE = 10_000;

/** The share of its pause and its wait after which a lease joins another's request. */
const JOIN_SHARE = 3 / 4;

/**
 * When a request that was sent together with an open one last renewed something. The node is then
 * working through that round, and sending the open request's leases again would only slow it.
 */
export interface Progress {
	at: number;
}

/**
 * Says when a keeper sends one lease. A lease has two times:
 *
 * - Its *pause* is a third of its TTL from when its last successful request was sent. The keeper
 *   scales it, for jitter and if it is only the backup.
 * - Its *wait* is its patience from when its last request was sent. A failure of that request
 *   replaces the wait with a shorter one. The {@link Progress} of its round restarts the wait.
 *
 * It is due when both are over. But from a request until the next success, only the wait counts,
 * because the lease may have been sent before the end of its pause.
 *
 * For example, a lease has 20 s left when it is due, and the try timeout is 3 s. If no response
 * arrives, it is sent after 0, 3, 6, 9, 11.75 and 13.8 s, and in the end every 1.5 s.
 */
export class Schedule {
	readonly lease: Renewable;
	/** As of the keeper's latest step. */
	timeLeft = 0;
	#size: number | undefined;

	#sentAt = -Infinity;
	#patience = 0;
	/** When its TTL had started at the time of its last request. */
	#renewedBefore: number | undefined;
	#waitsSince = -Infinity;
	#wait = 0;
	#progress: Progress = { at: -Infinity };
	/** The latest restart of its wait, which leaves the next request at least one try timeout. */
	#latestRestart = -Infinity;

	constructor(lease: Renewable) {
		this.lease = lease;
	}

	/** How many bytes the lease takes up in a request, with its comma. */
	get size(): number {
		this.#size ??= new TextEncoder().encode(JSON.stringify(this.lease.subject)).length + 1;
		return this.#size;
	}

	/** How long the lease waits for the response to its last request. */
	get patience(): number {
		return this.#patience;
	}

	/** Returns when the lease needs a request. */
	dueAt(pauseScale: number): number {
		return this.#after(1, pauseScale);
	}

	/** Returns from when the lease is added to a request that another lease needs. */
	joinsAt(pauseScale: number): number {
		return this.#after(JOIN_SHARE, pauseScale);
	}

	/** Returns when this share of the pause and of the wait is over. */
	#after(share: number, pauseScale: number): number {
		const { ttl, renewedAt, isConfirmed } = this.lease.timing;
		const waitsSince = Math.max(this.#waitsSince, Math.min(this.#progress.at, this.#latestRestart));
		// The TTL may have been shortened since the request.
		const waitEnds = waitsSince + Math.min(this.#wait, ttl / 4) * share;
		if (renewedAt === this.#renewedBefore) return waitEnds;

		const pause = isConfirmed ? ttl / 3 : Math.min(ttl / 3, MAX_FIRST_PAUSE);
		return Math.max(renewedAt + pause * pauseScale * share, waitEnds);
	}

	/** Makes the lease due again after its patience, unless a response renews it. */
	recordSent(now: number, tryTimeout: number, progress: Progress): void {
		const { ttl, renewedAt } = this.lease.timing;
		this.#sentAt = now;
		this.#renewedBefore = renewedAt;
		this.#patience = Math.min(Math.max(this.timeLeft / 4, ttl / 20), tryTimeout);
		this.#waitsSince = now;
		this.#wait = this.#patience;
		this.#progress = progress;
		this.#latestRestart = now + this.timeLeft - 2 * tryTimeout;
	}

	/**
	 * Makes the lease due after `wait`, or after half its patience if that is less. It does nothing if
	 * the lease has been in a later request than the one that was sent at `sent`.
	 */
	retrySoon(sent: number, now: number, wait: number): void {
		if (sent !== this.#sentAt) return;

		this.#waitsSince = now;
		this.#wait = Math.min(wait, this.#patience / 2);
	}
}
