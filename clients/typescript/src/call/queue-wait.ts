// A call's side of the connection queue. node/transport/connection-queue.ts has the rule.
import type { Lane, Platform, Signal, Timer } from "../transport/platform.js";
import type { CallClock } from "./call-clock.js";
import { Graces, isEstablished, type TimeLimits } from "./deadlines.js";

/** How a request waits for a connection. */
export interface QueueOptions {
	/**
	 * The lane of a renewal, release or report. For other requests, it follows from the limits.
	 */
	readonly lane?: "renewal" | "release";
	/**
	 * Called once, if the request has to queue. The function that it returns is called when the call
	 * ends.
	 */
	readonly onQueued?: () => () => void;
}

/** Returns the lane in which a request waits for a connection. */
export function laneOf(request: QueueOptions & TimeLimits, tryTimeout: number): Lane {
	const { lane, waits } = request;
	if (lane) return lane;
	if (isEstablished(request)) return "established";

	// A caller with a short wait is in as much of a hurry as a try-lock.
	const hasLongWait = waits !== undefined && waits.endsAt > waits.began + tryTimeout;
	return hasLongWait ? "new waiter" : "other";
}

/** A call was still queued at its queue deadline. That is no sign of an outage. */
export class QueueTimeoutError extends Error {
	constructor(base: string) {
		super(
			`the call waited too long in this client's connection queue for ${base}; ` +
				"make fewer concurrent calls",
		);
	}
}

/** What a {@link QueueWait} needs to know about its call. */
interface QueuedCall {
	readonly clock: CallClock;
	readonly lane: Lane;
	/** On the platform's clock. It may be `Infinity`. */
	readonly queueDeadline: number;
	readonly onQueued: QueueOptions["onQueued"];
	/** Must end the call. */
	readonly onQueueDeadline: (error: QueueTimeoutError) => void;
}

/**
 * Starts the attempts of one call when they can have a connection. While an attempt is queued, the
 * call's clock may be paused, so the queue deadline limits the call instead.
 *
 * A release or report stays for as long as the queue moves, because giving up would leave a lock
 * held or a finished task unrecorded. Its turn comes, since only renewals overtake it, and they may
 * always open more connections.
 */
export class QueueWait {
	readonly #platform: Platform;
	readonly #call: QueuedCall;
	readonly #graces = new Graces();
	/** Runs while an attempt is queued. */
	#deadlineTimer: Timer | undefined;
	#undoOnQueued: (() => void) | undefined;
	#wasQueued = false;

	constructor(platform: Platform, call: QueuedCall) {
		this.#platform = platform;
		this.#call = call;
	}

	/**
	 * Calls `start` now, or when the attempt leaves the queue, unless `signal` aborts before that.
	 */
	startOrQueue(base: string, signal: Signal, start: () => void): void {
		const { clock, lane, queueDeadline, onQueued } = this.#call;
		const ticket = this.#platform.enqueue?.(base, lane, () => {
			leave();
			start();
		});
		if (!ticket) {
			start();
			return;
		}

		const leave = () => {
			ticket.cancel();
			clock.removeTicket(ticket);
			if (!clock.hasTickets) this.#deadlineTimer?.cancel();
		};
		clock.addTicket(ticket);
		signal.addEventListener("abort", leave);

		this.#wasQueued = true;
		this.#undoOnQueued ??= onQueued?.();
		if (lane !== "release" && queueDeadline < Infinity) this.#expireAt(queueDeadline, base);
	}

	/** An attempt has had to queue. */
	get wasQueued(): boolean {
		return this.#wasQueued;
	}

	/** Records that the call has ended. The call itself aborts its queued attempts. */
	end(): void {
		this.#undoOnQueued?.();
	}

	/** Ends the call at this time, or a little later if the event loop is blocked then. */
	#expireAt(deadline: number, base: string): void {
		const platform = this.#platform;

		this.#deadlineTimer?.cancel();
		this.#deadlineTimer = platform.after(Math.max(deadline - platform.now(), 0), () => {
			const grace = this.#graces.take(platform.now() - deadline);
			if (grace > 0) this.#expireAt(platform.now() + grace, base);
			else this.#call.onQueueDeadline(new QueueTimeoutError(base));
		});
	}
}
