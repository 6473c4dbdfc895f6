import type { Platform, Ticket, Timer } from "../transport/platform.js";

/** A timer with at most this many ms left is due. Node's timers can be that early. */
const TIMER_RESOLUTION = 1;

/**
 * The clock for the timeouts of one call: the platform's clock, minus the call's queue delay.
 *
 * The queue delay is the time in a connection queue, up to that queue's last progress. So a burst
 * uses up none of the call's time, and a silent address uses up as much as it does without a queue.
 *
 * For example, a request is queued at 0 s, with a timeout of 3 s. Other requests get responses
 * until 10 s, and then the server hangs. This clock shows 0 s at 10 s, and the request times out at
 * 13 s. A response at 12 s would have set the clock back from 2 s to 0 s.
 */
export class CallClock {
	readonly #platform: Platform;
	/** The call's queued attempts. It has several if it has failed over from a silent queue. */
	#tickets: readonly Ticket[] = [];
	#queueDelay = 0;
	/** The time on the platform's clock up to which `#queueDelay` is complete. */
	#countedUntil = 0;

	constructor(platform: Platform) {
		this.#platform = platform;
	}

	now(): number {
		this.#updateQueueDelay();
		return this.#platform.now() - this.#queueDelay;
	}

	/** Calls `callback` when this clock has advanced by `ms`. */
	after(ms: number, callback: () => void): Timer {
		const dueAt = this.now() + ms;
		const onTimer = () => {
			const left = dueAt - this.now();
			const isPostponed = this.#queueDelay > 0 && left > TIMER_RESOLUTION;
			if (isPostponed) timer = this.#platform.after(left, onTimer);
			else callback();
		};

		let timer = this.#platform.after(ms, onTimer);
		return { cancel: () => timer.cancel() };
	}

	/** Starts to count a ticket's queue delay. Any silence up to now remains the server's. */
	addTicket(ticket: Ticket): void {
		this.#updateQueueDelay();
		this.#countedUntil = this.#platform.now();
		this.#tickets = [...this.#tickets, ticket];
	}

	removeTicket(ticket: Ticket): void {
		this.#updateQueueDelay();
		this.#tickets = this.#tickets.filter((other) => other !== ticket);
	}

	get hasTickets(): boolean {
		return this.#tickets.length > 0;
	}

	#updateQueueDelay(): void {
		for (const ticket of this.#tickets) {
			const progress = ticket.lastProgress();
			if (progress <= this.#countedUntil) continue;

			this.#queueDelay += progress - this.#countedUntil;
			this.#countedUntil = progress;
		}
	}
}
