import { Fields } from "../values/fields.js";
import { type Ask, askOf } from "../values/info.js";
import type { Problem } from "../values/problem.js";
import type { News } from "./renewable.js";
import { extend, type Timing } from "./timing.js";

/** What the servers have said about one lease. Only `record` changes it, and it ends no lease. */
export class Results {
	/** The result that says that the lease is gone, if there is one. */
	loss: Problem | undefined;
	/** Why the last renewal failed, or an empty string. */
	lastFailure = "";
	/** The pending request to release the lock, if any. */
	asked: Ask | undefined;
	/** Called after each renewal, and once for each distinct request to release the lock. */
	readonly listeners: { onRenewed?: () => void; onAsked?: ((ask: Ask) => void) | undefined } = {};
	readonly #timing: Timing;
	readonly #defer: (callback: () => void) => void;

	/** `defer` runs the listeners, which may call the application. */
	constructor(timing: Timing, defer: (callback: () => void) => void) {
		this.#timing = timing;
		this.#defer = defer;
	}

	record(news: News): void {
		switch (news.kind) {
			case "renewed":
				this.#recordRenewal(news.sent, news.received, new Fields(news.response));
				break;
			case "failed": {
				const isOutdated = this.#timing.isConfirmed && news.sent <= this.#timing.renewedAt;
				// An earlier error explains more than the last requests, which have had little time.
				if (!isOutdated && !(news.isTimeout && this.lastFailure)) this.lastFailure = news.why;
				break;
			}
			case "lost":
				this.loss = news.problem;
				break;
			case "listed":
				this.#recordAsk(news.ask === undefined ? undefined : new Fields(news.ask));
				break;
		}
	}

	#recordRenewal(sent: number, received: number, response: Fields): void {
		const isInTime = received < this.#timing.validUntil;
		const isNewest = sent >= this.#timing.renewedAt;
		extend(this.#timing, sent, received, response);
		if (!isInTime) return;

		this.lastFailure = "";
		if (isNewest) this.#recordAsk(response.object("asked"));
		if (this.listeners.onRenewed) this.#defer(this.listeners.onRenewed);
	}

	#recordAsk(asked: Fields | undefined): void {
		const before = this.asked;
		const ask = asked && askOf(asked);
		this.asked = ask;

		if (!ask) return;
		const isRepeat =
			before?.since?.getTime() === ask.since?.getTime() &&
			before?.owner === ask.owner &&
			before.reason === ask.reason;
		if (isRepeat) return;

		// An exception from the callback is uncaught, as it is for an event listener.
		this.#defer(() => queueMicrotask(() => this.listeners.onAsked?.(ask)));
	}
}
