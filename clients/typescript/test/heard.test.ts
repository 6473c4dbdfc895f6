// Tests each way in which a task's function can hear a request to stop, and the nearest one in which
// it cannot. The table in test/clients/conformance has each cause of a stop.
import assert from "node:assert/strict";
import { addAbortListener } from "node:events";
import { describe, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import type { Claim, Work } from "../src/tasks/claim.js";
import { LeaseLostError } from "../src/values/errors.js";
import { type Network, replyOf, SimClient, World } from "./world.js";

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

const USES_OF_A_SIGNAL: Record<string, Work> = {
	"the claim's signal": (claim) => claim.signal,
	aborted: (_, signal) => signal.aborted,
	throwIfAborted: (_, signal) => signal.throwIfAborted(),
	addEventListener: (_, signal) => signal.addEventListener("abort", nothing),
	onabort: (_, signal) => (signal.onabort = nothing),
	addAbortListener: (_, signal) => addAbortListener(signal, nothing),
	"AbortSignal.any": (_, signal) => AbortSignal.any([signal]),
	"a Request": (_, signal) => new Request("http://a", { signal }),
	"a timer": (_, signal) => void sleep(0, undefined, { signal }).catch(nothing),
};

describe("a function that returns after a request to stop", () => {
	for (const [name, look] of Object.entries(LOOKS_AT_THE_CLAIM)) {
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

	for (const [name, use] of Object.entries(USES_OF_A_SIGNAL)) {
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

	for (const [what, wrap, want] of [
		["fails if a wrapper has received the signal", (inner: Work): Work => (...args) => void inner(...args), "fail"],
		["succeeds if nothing has received the signal", (inner: () => void): Work => () => inner(), "complete"],
	] as const) {
		it(`in a runtime whose signals hide their uses, ${what}`, async (t) => {
			t.mock.method(Object, "getOwnPropertySymbols", () => []);
			const { dd, world, reports } = new Setup();
			const shutdown = new AbortController();

			await world.run(Promise.allSettled([dd.once("t", wrap(() => shutdown.abort()) as () => void, { signal: shutdown.signal })]));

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

	it("fails if it declares the signal, because a browser shows no use by AbortSignal.any", async () => {
		const { dd, world, reports } = new Setup();
		const shutdown = new AbortController();
		const work = (_: Claim, signal: AbortSignal) => {
			shutdown.abort(new Error("deployment"));
			assert.equal(typeof signal, "object"); // reads nothing
		};

		await assert.rejects(world.run(dd.once("t", work, { signal: shutdown.signal })), /deployment/);
		assert.deepEqual(reports, ["fail"]);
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
});
