// Tests the warnings about misspelled options. Each is given once per process, so the order matters.
import assert from "node:assert/strict";
import { before, describe, it } from "node:test";

import type { Client, ScheduleOptions } from "../src/node.js";
import { needsServer, Server } from "./server.js";

/** Hides the fields from the compiler, as JavaScript does. */
const untyped = (options: object): object => options;
const work = () => 1;

describe("spelling", needsServer, () => {
	const warnings: string[] = [];
	const log = { debug: () => undefined, warn: (message: string) => warnings.push(message) };
	let server: Server;
	let dd: Client;

	before(async () => {
		server = await new Server().start().ready();
		dd = server.client({ log, tryTimeout: "60s" });
	});

	async function schedule(name: string, options: object): Promise<void> {
		const job = await dd.schedule(name, work, options as ScheduleOptions);
		await job.stop();
	}

	it("an application's own fields cause no warning", async () => {
		await dd.once("own", work, untyped({ every: "1h", timezone: "UTC", mode: "shared", job_id: 1 }));
		await dd.once("record", work, untyped({ tz: "UTC", timeZone: "UTC", attempts: 2 }));
		await schedule("periodic", { every: "1h", tz: "UTC", timeZone: "UTC" });
		await dd.once("both", work, untyped({ max_attempts: 2, maxAttempts: 2 }));
		await dd.withLock("own", work, untyped({ mode: "full", max_attempts: 2 }));
		await (await dd.campaign("own")).release();

		assert.deepEqual(warnings, []);
	});

	const cases: [wrong: string, right: string, call: () => Promise<unknown>][] = [
		["at_most_once", "atMostOnce", () => dd.once("a", work, untyped({ at_most_once: true }))],
		["lock_delay", "lockDelay", () => dd.withLock("a", work, untyped({ lock_delay: "1s" }))],
		["max_hold", "maxHold", async () => (await dd.session(untyped({ max_hold: "1s" }))).release()],
		["timezone", "zone", () => dd.once("b", work, untyped({ cron: "0 2 * * *", timezone: "?" }))],
		["tz", "zone", () => schedule("c", { cron: "0 2 * * *", tz: "Asia/Tokyo" })],
		["timeZone", "zone", () => dd.once("d", work, untyped({ cron: "0 2 * * *", timeZone: "Asia/Tokyo" }))],
		["attempts", "maxAttempts", () => schedule("e", { every: "1h", attempts: 1 })],
		[
			"mode",
			"shared: true",
			async () => {
				const want = { name: "a", mode: "shared" };
				await using lease = await dd.lockAll([want]);
				assert.equal(await dd.tryLock(lease.name, { shared: true }), undefined);
			},
		],
	];
	for (const [wrong, right, call] of cases) {
		it(`${wrong} is ignored, with one warning`, async () => {
			await call();
			await call();

			const expected = `doubledutch: the option ${wrong} is ignored; use ${right} instead.`;
			assert.deepEqual(warnings.splice(0), [expected]);
		});
	}

	it("a client without a logger warns on the console", (t) => {
		t.mock.method(console, "warn", log.warn);
		server.client(untyped({ api_key: "s3cret" }));

		assert.deepEqual(warnings, ["doubledutch: the option api_key is ignored; use apiKey instead."]);
	});

	it("a client whose logger cannot warn uses the console", (t) => {
		const warn = t.mock.method(console, "warn", () => undefined);
		server.client(untyped({ log: { debug: log.debug }, try_timeout: "1s" }));

		assert.equal(warn.mock.callCount(), 1);
	});
});
