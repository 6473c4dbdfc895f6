// Tests each way in which a task's function can receive a request to stop, and the nearest one in
// which it does not. The table in test/clients/conformance has each cause of a stop.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { addAbortListener, EventEmitter, once } from "node:events";
import { createServer, get } from "node:http";
import type { AddressInfo } from "node:net";
import { PassThrough, Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";
import { after, before, describe, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";

import type { Claim, Work } from "../src/tasks/claim.js";
import { LeaseLostError } from "../src/values/errors.js";
import { type Network, perfect, replyOf, SimClient, SimServer, World } from "./world.js";

const nothing = () => undefined;

/** A client whose server accepts everything, even the report of a claim that the client has lost. */
class Setup {
	readonly world = new World();
	readonly reports: string[] = [];
	readonly warnings: string[] = [];
	readonly dd: SimClient;

	constructor() {
		const network: Network = (request) => {
			const { key, unknown } = JSON.parse(request.body ?? "{}") as { key?: string; unknown?: true };
			const report = /complete$|fail$/.exec(request.url)?.[0];
			if (report) this.reports.push(unknown ? "unknown" : report);

			const advice = { due: true, ask_in: 3600, max_attempts: 1 };
			const claim = { key, status: "claimed", reserved: true, attempt: 1, ttl: 30, expires_in: 30 };
			return Promise.resolve(replyOf({ status: 200, body: { ...advice, ...claim } }));
		};
		const log = { debug: nothing, warn: (message: string) => this.warnings.push(message) };
		this.dd = new SimClient(this.world.platform(network), { log });
	}

	/**
	 * Runs a task whose function calls `before`, loses its claim, calls `after`, and returns. Like a
	 * wrapper, that function declares no parameter.
	 */
	runAcrossLoss(before: Work, after: Work): Promise<unknown> {
		const work = async (...[claim, signal]: Parameters<Work>) => {
			await before(claim, signal);
			this.world.block(60_000);
			claim.validity.detectEnd(); // as its timer would
			try {
				await after(claim, signal);
			} catch (error) {
				assert.ok(error instanceof LeaseLostError);
			}
		};
		return this.world.run(this.dd.once("t", work, { wait: "0s" }));
	}
}

const LOOKS_AT_THE_CLAIM: Record<string, Work> = {
	held: (claim) => claim.held,
	remainingMs: (claim) => claim.remainingMs,
	check: (claim) => claim.check(),
	progress: (claim) => claim.progress("working"),
};

/** These have no end, or none that the client can see. */
const LASTING_USES: Record<string, Work> = {
	"the claim's signal": (claim) => claim.signal,
	addEventListener: (_, signal) => signal.addEventListener("abort", nothing),
	"the prototype's addEventListener": (_, signal) => EventTarget.prototype.addEventListener.call(signal, "abort", nothing),
	onabort: (_, signal) => (signal.onabort = nothing),
	addAbortListener: (_, signal) => addAbortListener(signal, nothing),
	// This fails if Node no longer reads a signal's symbol properties for it.
	"AbortSignal.any": (_, signal) => AbortSignal.any([signal]),
	"a Request": (_, signal) => new Request("http://a", { signal }),
	"one of two listeners": (_, signal) => {
		addAbortListener(signal, nothing);
		addAbortListener(signal, () => undefined)[Symbol.dispose]();
	},
};

const READS: Record<string, Work> = {
	aborted: (_, signal) => signal.aborted,
	reason: (_, signal): unknown => signal.reason,
	throwIfAborted: (_, signal) => signal.throwIfAborted(),
};

describe("a function that returns after a request to stop", () => {
	for (const [name, look] of Object.entries({ ...LOOKS_AT_THE_CLAIM, ...READS })) {
		it(`fails if it has seen the loss in ${name}`, async () => {
			const setup = new Setup();
			await assert.rejects(setup.runAcrossLoss(nothing, look), LeaseLostError);
			assert.deepEqual(setup.reports, ["fail"]);
		});

		it(`succeeds if it has used ${name} only before the loss`, async () => {
			const setup = new Setup();
			await setup.runAcrossLoss(look, nothing);
			assert.deepEqual(setup.reports, ["complete"]);
		});
	}

	for (const [name, use] of Object.entries(LASTING_USES)) {
		it(`fails if it has used ${name} before the loss`, async () => {
			const setup = new Setup();
			await assert.rejects(setup.runAcrossLoss(use, nothing), LeaseLostError);
			assert.deepEqual(setup.reports, ["fail"]);
		});
	}

	it("fails with the caller's reason, and leaves an at-most-once task unknown", async () => {
		const { dd, world, reports } = new Setup();
		const shutdown = new AbortController();
		const work = (_: Claim, signal: AbortSignal) => {
			shutdown.abort(new Error("deployment"));
			assert.ok(signal.aborted);
		};

		await assert.rejects(world.run(dd.once("t", work, { signal: shutdown.signal, atMostOnce: true })), /deployment/);
		assert.deepEqual(reports, ["unknown"]);
	});

	it("succeeds at a shutdown if only a wrapper has received the signal", async () => {
		const { dd, world, reports } = new Setup();
		const shutdown = new AbortController();
		const inner: Work = () => shutdown.abort();
		const work = (...args: Parameters<Work>) => void inner(...args);

		await world.run(dd.once("t", work, { signal: shutdown.signal }));
		assert.deepEqual(reports, ["complete"]);
	});

	it("fails if it derives a signal after the abort", async () => {
		const { dd, world } = new Setup();
		const shutdown = new AbortController();
		const work = (_: Claim, signal: AbortSignal) => {
			shutdown.abort(new Error("deployment"));
			assert.ok(AbortSignal.any([signal]).aborted);
		};

		await assert.rejects(world.run(dd.once("t", work, { signal: shutdown.signal })), /deployment/);
	});

	type Stop = () => unknown;
	const unused = AbortSignal.abort(); // a parameter with a default does not count as declared
	for (const [what, workThat, want] of [
		["fails if it declares the signal", (stop: Stop): Work => (_, signal) => [typeof signal, stop()].length, "fail"],
		["fails if a wrapper has received the signal", (stop: Stop): Work => (...args) => [args, stop()].length, "fail"],
		["fails if it has read the signal", (stop: Stop) => (_: Claim, signal = unused) => [signal.aborted, stop()].length, "fail"],
		["succeeds if nothing has received the signal", (stop: Stop) => () => stop(), "complete"],
	] as const) {
		it(`in a runtime whose signals hide their uses, ${what}`, async (t) => {
			t.mock.method(Object, "getOwnPropertySymbols", () => []);
			const { dd, world, reports } = new Setup();
			const shutdown = new AbortController();
			const stop = () => shutdown.abort();

			await world.run(Promise.allSettled([dd.once("t", workThat(stop) as () => void, { signal: shutdown.signal })]));

			assert.deepEqual(reports, [want]);
		});
	}

	it("succeeds at a shutdown if it watches only the claim's signal", async () => {
		const { dd, world, reports } = new Setup();
		const shutdown = new AbortController();
		const work = (claim: Claim) => {
			shutdown.abort();
			assert.ok(!claim.signal.aborted);
		};

		await world.run(dd.once("t", work, { signal: shutdown.signal }));
		assert.deepEqual(reports, ["complete"]);
	});

	for (const order of [["claim", "argument"], ["argument", "claim"]] as const) {
		it(`fails at a shutdown if it watches both signals, the ${order[0]}'s first`, async () => {
			const { dd, world, reports } = new Setup();
			const shutdown = new AbortController();
			const work = (claim: Claim, signal: AbortSignal) => {
				for (const source of order) AbortSignal.any([source === "claim" ? claim.signal : signal]);
				shutdown.abort(new Error("deployment"));
			};

			await assert.rejects(world.run(dd.once("t", work, { signal: shutdown.signal })), /deployment/);
			assert.deepEqual(reports, ["fail"]);
		});
	}

	it("succeeds if it only declares the signal", async () => {
		const { dd, world, reports } = new Setup();
		const shutdown = new AbortController();
		const work = (_: Claim, signal: AbortSignal) => {
			shutdown.abort();
			assert.equal(typeof signal, "object"); // reads nothing
		};

		await world.run(dd.once("t", work, { signal: shutdown.signal }));
		assert.deepEqual(reports, ["complete"]);
	});

	it("is logged as a failed attempt of its job", async () => {
		const { dd, world, warnings } = new Setup();
		const shutdown = new AbortController();
		const work = (_: Claim, signal: AbortSignal) => {
			shutdown.abort();
			assert.ok(signal.aborted);
		};

		const job = await world.run(dd.schedule("t", work, { every: "1h", signal: shutdown.signal }));
		await world.run(world.sleep(1).then(() => job.stop()));

		assert.match(warnings.join("\n"), /attempt 1 of job "t" has failed/);
	});

	it("completes the manual's job, which checks its signal only at the start", async () => {
		const { dd, world, reports } = new Setup();
		const shutdown = new AbortController();
		const work = async (_: Claim, signal: AbortSignal) => {
			signal.throwIfAborted();
			await world.sleep(1_000);
		};

		await world.run(dd.schedule("t", work, { every: "1h", signal: shutdown.signal }));
		world.after(500, () => shutdown.abort());
		await world.run(world.sleep(2_000));

		assert.deepEqual(reports, ["complete"]);
	});
});

describe("a function that passes its signal to", () => {
	/** It never ends the response for the path /hang. */
	const server = createServer((request, response) => (request.url === "/hang" ? response.write("part") : response.end("all")));
	const urlFor = (hangs: boolean) => `http://127.0.0.1:${(server.address() as AddressInfo).port}/${hangs ? "hang" : ""}`;
	before(() => once(server.listen(0, "127.0.0.1"), "listening"));
	after(() => server.close().closeAllConnections());

	/** Each ends by itself, or else only at the abort. It calls `onBusy` when it is under way. */
	const USERS: Record<string, (signal: AbortSignal, hangs: boolean, onBusy: () => void) => Promise<unknown>> = {
		fetch(signal, hangs, onBusy) {
			server.once("request", onBusy);
			return fetch(urlFor(hangs), { signal }).then((response) => response.text());
		},
		async "fetch, and reads the body"(signal, hangs, onBusy) {
			const response = await fetch(urlFor(hangs), { signal });
			onBusy();
			return response.text();
		},
		async "http.get"(signal, hangs, onBusy) {
			const [response] = (await once(get(urlFor(hangs), { signal }).on("error", nothing), "response")) as [Readable];
			onBusy();
			return text(response);
		},
		"a timer"(signal, hangs, onBusy) {
			queueMicrotask(onBusy);
			return sleep(hangs ? 3_600_000 : 0, undefined, { signal });
		},
		"events.once"(signal, hangs, onBusy) {
			const emitter = new EventEmitter();
			queueMicrotask(onBusy);
			if (!hangs) setImmediate(() => emitter.emit("ready"));
			return once(emitter, "ready", { signal });
		},
		"a pipeline"(signal, hangs, onBusy) {
			const source = hangs ? new PassThrough() : Readable.from(["all"]);
			queueMicrotask(onBusy);
			return pipeline(source, new PassThrough().resume(), { signal });
		},
		"a child process"(signal, hangs, onBusy) {
			queueMicrotask(onBusy);
			return promisify(execFile)("sleep", [hangs ? "3600" : "0"], { signal });
		},
		async "another call of the client"(signal, hangs, onBusy) {
			const world = new World();
			const dd = new SimClient(world.platform(perfect(new SimServer(world))));
			if (hangs) await world.run(dd.lock("db"));
			queueMicrotask(onBusy);
			return world.run(dd.withLock("db", nothing, { signal }));
		},
	};

	for (const [name, use] of Object.entries(USERS)) {
		it(`${name}: fails if it swallows the abort of that call`, async () => {
			const { dd, reports } = new Setup();
			const shutdown = new AbortController();
			const work = (_: Claim, signal: AbortSignal) => assert.rejects(use(signal, true, () => shutdown.abort(new Error("deployment"))));

			await assert.rejects(dd.once("t", work, { signal: shutdown.signal }), (error) => error === shutdown.signal.reason);
			assert.deepEqual(reports, ["fail"]);
		});

		it(`${name}: succeeds if that call has ended before the abort`, async () => {
			const { dd, reports } = new Setup();
			const shutdown = new AbortController();
			const work = async (_: Claim, signal: AbortSignal) => {
				await use(signal, false, nothing);
				await new Promise(setImmediate); // a shutdown or a loss comes in a later turn of the event loop
				shutdown.abort();
			};

			await dd.once("t", work, { signal: shutdown.signal });
			assert.deepEqual(reports, ["complete"]);
		});
	}

	it("AbortSignal.any: fails if it swallows the abort of a call that has the derived signal", async () => {
		const { dd, reports } = new Setup();
		const shutdown = new AbortController();
		const work = async (_: Claim, signal: AbortSignal) => {
			setImmediate(() => shutdown.abort(new Error("deployment")));
			await assert.rejects(sleep(3_600_000, undefined, { signal: AbortSignal.any([signal, AbortSignal.timeout(3_600_000)]) }));
		};

		await assert.rejects(dd.once("t", work, { signal: shutdown.signal }), /deployment/);
		assert.deepEqual(reports, ["fail"]);
	});
});
