import type { Lane } from "../../transport/platform.js";

/** These lanes go first, in this order. A late renewal costs a lease, and a late release time. */
const URGENT: readonly Lane[] = ["renewal", "release"];

/** These lanes take turns, so that hundreds of waiters cannot starve a try-lock, or the reverse. */
const TAKING_TURNS: readonly Lane[] = ["established", "other", "new waiter"];

/**
 * For a new request in each lane, the lanes that it must not overtake.
 *
 * An established waiter keeps its connection from one long poll to the next, although new calls are
 * queued. If it had to wait for its turn each time, it would be late to collect its grant.
 */
const AHEAD_OF: Readonly<Record<Lane, readonly Lane[]>> = {
	renewal: ["renewal"],
	release: URGENT,
	established: [...URGENT, "established"],
	other: [...URGENT, ...TAKING_TURNS],
	"new waiter": [...URGENT, ...TAKING_TURNS],
};

/**
 * The order in which queued requests get a connection. Within a lane, the oldest goes first.
 *
 * For example, 500 new waiters are queued, then two try-locks, and then a renewal. They start in
 * this order: the renewal, a try-lock, a waiter, the other try-lock, and the remaining waiters.
 */
export class Lanes<T> {
	/** The requests of each lane. A set keeps the order of insertion. */
	readonly #requests: Readonly<Record<Lane, Set<T>>> = {
		renewal: new Set(),
		release: new Set(),
		established: new Set(),
		other: new Set(),
		"new waiter": new Set(),
	};
	#size = 0;
	/** The lanes that take turns, starting with the one that was served longest ago. */
	#turns = TAKING_TURNS;

	isEmpty(): boolean {
		return this.#size === 0;
	}

	/** Returns whether a new request in this lane must let a queued one go first. */
	hasRequestAheadOf(lane: Lane): boolean {
		return !this.isEmpty() && AHEAD_OF[lane].some(this.#hasRequests);
	}

	add(lane: Lane, request: T): void {
		this.#requests[lane].add(request);
		this.#size++;
	}

	/** Removes a request, if it is still queued. */
	delete(lane: Lane, request: T): void {
		if (this.#requests[lane].delete(request)) this.#size--;
	}

	/** Returns the lane that gets the next connection, or `undefined` if all are empty. */
	nextLane(): Lane | undefined {
		return URGENT.find(this.#hasRequests) ?? this.#turns.find(this.#hasRequests);
	}

	/** Removes and returns the oldest request of a lane, which thereby uses up its turn. */
	takeOldest(lane: Lane): T | undefined {
		if (this.#turns.includes(lane)) {
			this.#turns = [...this.#turns.filter((other) => other !== lane), lane];
		}

		const [oldest] = this.#requests[lane];
		if (oldest !== undefined) this.delete(lane, oldest);
		return oldest;
	}

	readonly #hasRequests = (lane: Lane): boolean => this.#requests[lane].size > 0;
}
