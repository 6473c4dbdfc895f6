import type { Waiting } from "./waiting.js";

/** The time limits of a request, in milliseconds. Points in time are on the platform's clock. */
export interface TimeLimits {
	/** For a long poll, how long the server may hold the request before it responds. */
	readonly pollMs?: number;
	/** When a response becomes useless. Attempts get shorter as this deadline approaches. */
	readonly uselessAfter?: number;
	/** How long to keep retrying, in addition to `pollMs`. */
	readonly retryTimeout: number;
	/**
	 * The application has not set `retryTimeout`, so it ends no wait in a moving connection queue.
	 */
	readonly retryTimeoutIsDefault?: boolean;
	/**
	 * For an operation that the server has already accepted, how long to retry a rejected
	 * credential, which may be in the middle of a rotation.
	 */
	readonly authRetryTimeout?: number;
	/** The caller's wait for a lock, which also limits retries during an outage. */
	readonly waits?: Waiting | undefined;
	/** The time that reachable endpoints share, however short the wait. By default a try timeout. */
	readonly minWait?: number;
}

/** Whether a request belongs to an operation that the server has already accepted. */
export function isEstablished(limits: TimeLimits): boolean {
	return Boolean(limits.authRetryTimeout);
}

export const MIN_PAUSE = 10;
const MIN_ATTEMPT_TIMEOUT = 20;
/**
 * Replaces the poll after a failed attempt. Only a response shows that an outage is over, and a
 * server that restarts often enough may never get to the end of a long poll.
 */
export const RETRY_POLL = 100;
/** How long a server may take to respond, however little time the caller has left. */
const RESPONSE_GRACE = 1_000;
/** A timer that is later than this shows that the event loop was blocked. */
const LATE_TIMER = 10;
/** How often a call's end may be postponed, so that it comes even if every timer is late. */
const MAX_GRACES = 3;
/** The shares of the time left before `uselessAfter` that one attempt and one pause may take. */
const ATTEMPT_SHARE = 1 / 4;
const PAUSE_SHARE = 1 / 8;

/**
 * Postpones a deadline whose timer is late. After a blocked event loop, timers run before the
 * responses that have arrived meanwhile are read, so a late timer says nothing about the server.
 */
export class Graces {
	#taken = 0;

	/** Returns by how much to postpone the deadline, if its timer is this late. That may be 0. */
	take(lateness: number): number {
		if (lateness <= LATE_TIMER || this.#taken === MAX_GRACES) return 0;

		this.#taken++;
		return Math.min(lateness, RESPONSE_GRACE);
	}

	get isAnyTaken(): boolean {
		return this.#taken > 0;
	}
}

/**
 * The time arithmetic of one call. Three limits apply:
 *
 * - The retry timeout ends the call, at `giveUpAt`.
 * - A limited wait for a lock ends it sooner, but always leaves a server time to respond.
 * - `uselessAfter`, such as the end of the claim whose progress is reported, does not end the call.
 *   It shortens attempts and pauses, so that several attempts fit before it.
 *
 * For example, a progress report starts with 20 s of its claim left, and retries for that long, so
 * `uselessAfter` and `giveUpAt` are both at 20 s. `attemptTimeout` is the try timeout of 3 s, or a
 * quarter of the time until `uselessAfter` if that is less. If the only endpoint is silent,
 * attempts start at 0, 3, 6, 9, 11.75 and 13.8 s, and then ever more often. The first stays open to
 * the end. The keeper's renewals are not calls, and keeper/schedule.ts has their times.
 *
 * `now` is the call's own clock, which is paused in a moving connection queue. These limits are
 * then reached later, and only `queueDeadline` is not postponed.
 */
export class Deadlines {
	/** When the call gives up, even if attempts are in flight. See also {@link grace}. */
	readonly giveUpAt: number;
	/**
	 * When the call gives up if it is still queued for a connection, on the platform's clock. That is
	 * one try timeout after the caller's own limit, because a queue connects to a distant server more
	 * slowly than a burst would. With the default settings:
	 *
	 * | Call | Caller's limit | Queue deadline |
	 * |---|---|---|
	 * | A try-lock or a read | The retry timeout | 18 s |
	 * | A wait of 1 s | The try timeout, which every wait gets | 6 s |
	 * | A wait of 60 s | The wait | 63 s |
	 * | An unlimited wait | None | None |
	 *
	 * A retry timeout that the application has set limits a wait too. Releases and reports ignore
	 * this deadline.
	 */
	readonly queueDeadline: number;
	/** The caller waits for a lock, for a limited time. */
	readonly hasLimitedWait: boolean;

	readonly #now: () => number;
	readonly #tryTimeout: number;
	#poll: number;
	readonly #uselessAfter: number;
	readonly #authRetryTimeout: number;
	/** When the caller's wait expires. */
	readonly #waitEnd: number;
	/** The same, but at least `minWait` after the wait began. */
	readonly #extendedWaitEnd: number;
	#firstAuthError = Infinity;
	readonly #graces = new Graces();

	constructor(now: () => number, tryTimeout: number, limits: TimeLimits) {
		const {
			retryTimeout,
			retryTimeoutIsDefault = false,
			pollMs = 0,
			uselessAfter = Infinity,
			authRetryTimeout = 0,
			waits,
			minWait = tryTimeout,
		} = limits;

		this.#now = now;
		this.#tryTimeout = tryTimeout;
		this.#poll = pollMs;
		this.#uselessAfter = uselessAfter;
		this.#authRetryTimeout = authRetryTimeout;

		this.#waitEnd = waits?.endsAt ?? Infinity;
		this.#extendedWaitEnd = waits ? Math.max(waits.endsAt, waits.began + minWait) : Infinity;
		this.hasLimitedWait = this.#waitEnd < Infinity;

		const start = now();
		const retriesEnd = start + retryTimeout + pollMs;
		const lastResponse = Math.max(this.#waitEnd, start) + RESPONSE_GRACE;
		this.giveUpAt = Math.min(retriesEnd, Math.max(lastResponse, this.#extendedWaitEnd));

		// A try says that the caller will not wait for a holder, and not how long the call may take.
		let callersLimit = retriesEnd;
		if (waits && waits.endsAt > waits.began) {
			const waitLimit = Math.max(this.#extendedWaitEnd, start);
			callersLimit = retryTimeoutIsDefault ? waitLimit : Math.min(waitLimit, retriesEnd);
		}
		this.queueDeadline = Math.max(callersLimit + tryTimeout, this.giveUpAt);
	}

	/**
	 * Returns how much longer the attempts in flight may take, when the timer that was to end the
	 * call at `dueAt` fires. See {@link Graces}.
	 */
	grace(dueAt: number): number {
		return this.#graces.take(this.#now() - dueAt);
	}

	/** The call's end has been postponed by a {@link grace}. */
	get isInGrace(): boolean {
		return this.#graces.isAnyTaken;
	}

	/** Limits the poll of later attempts to {@link RETRY_POLL}, and returns whether it was longer. */
	shortenPoll(): boolean {
		if (this.#poll <= RETRY_POLL) return false;
		this.#poll = RETRY_POLL;
		return true;
	}

	/** Returns how long an attempt may take, if `untried` other endpoints are still to be tried. */
	attemptTimeout(untried: number): number {
		const now = this.#now();
		const beforeUseless = (this.#uselessAfter - now) * ATTEMPT_SHARE;
		const perEndpoint = (this.giveUpAt - now - this.#poll) / (1 + untried);
		const available = Math.max(Math.min(beforeUseless, perEndpoint), MIN_ATTEMPT_TIMEOUT);
		return this.#poll + Math.min(this.#tryTimeout, available);
	}

	/** Returns the pause before a retry: the backoff, or less if time is short. */
	pause(backoff: number): number {
		const available = Math.max((this.#uselessAfter - this.#now()) * PAUSE_SHARE, MIN_PAUSE);
		return Math.min(backoff, available);
	}

	/**
	 * Returns whether a retry after this pause is too late for the caller's wait. A server that is
	 * reachable but temporarily unable to serve, as during an election, gets more time than one that
	 * is down.
	 */
	isTooLate(pause: number, isReachable: boolean): boolean {
		const lastRetry = isReachable ? this.#extendedWaitEnd : this.#waitEnd;
		return pause > 0 && this.#now() + pause >= lastRetry;
	}

	/** Returns whether the server has had enough time to respond to an attempt sent at `sent`. */
	hadTimeToRespond(sent: number): boolean {
		return this.#now() - sent >= this.#poll + RESPONSE_GRACE;
	}

	/** Records a rejected credential, and returns whether the call may still retry. */
	recordAuthError(): boolean {
		const now = this.#now();
		this.#firstAuthError = Math.min(this.#firstAuthError, now);
		return now < this.#firstAuthError + this.#authRetryTimeout;
	}
}
