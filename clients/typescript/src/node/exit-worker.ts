// The thread that sends the last requests of a process, while exit.ts blocks the exiting thread.
//
// build.mjs bundles this file into the string in exit-source.ts, so it must not import that string,
// not even indirectly.
import { setTimeout as sleep } from "node:timers/promises";
import { workerData } from "node:worker_threads";

import { Abort, type Platform } from "../transport/platform.js";
import { nextTurn } from "./event-loop.js";
import {
	type ClientRequests,
	type ExitRequest,
	type ExitWorkerData,
	STARTED,
	UNFINISHED,
} from "./exit-messages.js";
import { adoptDefaultCAs } from "./transport/default-cas.js";
import { nodePlatform } from "./transport/platform.js";

/** How many requests of one client are in flight at once. */
const CONCURRENCY = 16;

/** How long to wait for one server before also trying the next, in ms. */
const TRY_TIMEOUT = 300;

const { state, clients } = workerData as ExitWorkerData;

/** Sends the requests of one client. */
class Sender {
	readonly #platform: Platform;
	readonly #requests: ExitRequest[][];
	/** The index of the server that has responded last. */
	#preferred = 0;

	constructor({ requests, secure }: ClientRequests) {
		this.#platform = nodePlatform(() => secure);
		this.#requests = requests;
	}

	/** Sends one request after another, until none is left. */
	async drain(): Promise<void> {
		for (let next = this.#requests.pop(); next; next = this.#requests.pop()) {
			await this.#deliver(next);
			Atomics.sub(state, UNFINISHED, 1);
			Atomics.notify(state, UNFINISHED);
			await nextTurn(); // until the connection has returned to the agent
		}
	}

	/** Tries each server once, until one responds. A slow server's response still counts. */
	async #deliver(alternatives: readonly ExitRequest[]): Promise<void> {
		const abort = new Abort();
		const first = this.#preferred;
		const inOrder = [...alternatives.slice(first), ...alternatives.slice(0, first)];
		const attempts: Promise<ExitRequest>[] = [];
		let served: ExitRequest | undefined;

		for (const request of inOrder) {
			const attempt = this.#attempt(request, abort);
			attempts.push(attempt);

			const events = [Promise.any(attempts), attempt, sleep(TRY_TIMEOUT, undefined)];
			served = await Promise.race(events).catch(() => undefined);
			if (served) break;
		}

		served ??= await Promise.any(attempts).catch(() => undefined);
		if (served) this.#preferred = alternatives.indexOf(served);
		abort.abort();
	}

	/** Resolves to the request if its server responds, and rejects if another may do better. */
	async #attempt(request: ExitRequest, abort: Abort): Promise<ExitRequest> {
		const reply = await this.#platform.send({ ...request, onSend: () => undefined }, abort);
		await reply.text();
		if (reply.status >= 500) throw new Error(`status ${reply.status}`);
		return request;
	}
}

for (const client of clients) {
	if (client.defaultCAs) adoptDefaultCAs(client.defaultCAs);

	const sender = new Sender(client);
	for (let i = 0; i < CONCURRENCY; i++) void sender.drain();
}
Atomics.store(state, STARTED, 1);
Atomics.notify(state, STARTED);
