import type { Platform } from "../transport/platform.js";
import { backoff } from "./endpoints.js";

/** A caller's wait in a queue, divided into long polls. Times are in milliseconds. */
export class Waiting {
	readonly #platform: Platform;
	readonly #ttl: number;
	readonly #wait: number;
	/** When the wait began. */
	readonly began: number;
	#polls = 0;
	/** The server has queued the request, which from now on persists like a holder's. */
	isQueued = false;

	/** `wait` may be `Infinity`. */
	constructor(platform: Platform, ttl: number, wait: number) {
		this.#platform = platform;
		this.#ttl = ttl;
		this.#wait = wait;
		this.began = platform.now();
	}

	/** The caller does not wait at all. */
	get isTry(): boolean {
		return this.#wait === 0;
	}

	/** When the wait expires; `Infinity` if it never does. */
	get endsAt(): number {
		return this.began + this.#wait;
	}

	/** The TTL once the request is queued, and 0 before. */
	get establishedTTL(): number {
		return this.isQueued ? this.#ttl : 0;
	}

	get over(): boolean {
		return this.#left() === 0;
	}

	#left(): number {
		const left = this.endsAt - this.#platform.now();
		return left < 1 ? 0 : left;
	}

	/**
	 * Returns the parameters of the next long poll. Polls are short compared with the TTL, so that
	 * a granted lease has most of its TTL left. The first ones are shorter still, to detect an
	 * unresponsive server sooner.
	 *
	 * `wait` and `poll` are for the server, in seconds: the rest of the whole wait (-1 if it is
	 * unlimited), and the length of this poll. `pollMs` is how long the server may hold the request.
	 */
	next(): { wait: number; poll: number; pollMs: number } {
		const left = this.#left();
		if (left === 0) return { wait: 0, poll: 0, pollMs: 0 };

		const length = Math.min(this.#ttl / 3, backoff(this.#polls, FIRST_POLL, MAX_POLL));
		this.#polls++;
		return {
			wait: left > MAX_WAIT ? -1 : left / 1000,
			poll: length / 1000,
			pollMs: Math.min(left, length),
		};
	}
}

const FIRST_POLL = 1_000;

/**
 * The server drops a waiter 15 s after its last sign of life reached the leader, which was several
 * seconds ago if its node is partitioned. The client must fail over in the remaining time.
 */
const MAX_POLL = 5_000;

/** The server accepts waits of up to a year. A longer one is sent as unlimited for each poll. */
const MAX_WAIT = 300 * 86_400_000;
