// Tests that misspelled options are rejected, in virtual time.
import assert from "node:assert/strict";
import { beforeEach, describe, it } from "node:test";

import type { ScheduleOptions } from "../src/node.js";
import { grantingAll, SimClient, World } from "./world.js";

/** Hides the fields from the compiler, as JavaScript does. */
const untyped = (options: object): object => options;
const work = () => 1;

describe("spelling", () => {
	let requests: string[];
	let dd: SimClient;

	beforeEach(() => {
		requests = [];
		dd = new SimClient(new World().platform(grantingAll(requests)));
	});

	async function schedule(name: string, options: object): Promise<void> {
		const job = await dd.schedule(name, work, options as ScheduleOptions);
		await job.stop();
	}

	const ownFields: Record<string, () => Promise<unknown>> = {
		"a time zone without cron": () => dd.once("a", work, untyped({ every: "1h", timezone: "UTC", mode: "shared", job_id: 1 })),
		"a queue's record": () => dd.once("a", work, untyped({ tz: "UTC", timeZone: "UTC", attempts: 2 })),
		"a job's time zone without cron": () => schedule("a", { every: "1h", tz: "UTC", timeZone: "UTC" }),
		"both spellings": () => dd.once("a", work, untyped({ max_attempts: 2, maxAttempts: 2 })),
		"another mode, and a task's option for a lock": () => dd.withLock("a", work, untyped({ mode: "full", max_attempts: 2 })),
	};
	for (const [what, call] of Object.entries(ownFields)) {
		it(`allows ${what}`, () => assert.doesNotReject(call));
	}

	const cases: [wrong: string, right: string, call: () => Promise<unknown>][] = [
		["at_most_once", "atMostOnce", () => dd.once("a", work, untyped({ at_most_once: true }))],
		["lock_delay", "lockDelay", () => dd.withLock("a", work, untyped({ lock_delay: "1s" }))],
		["head_start", "headStart", () => dd.campaign("a", untyped({ head_start: "1s" }))],
		["max_hold", "maxHold", () => dd.session(untyped({ max_hold: "1s" }))],
		["timezone", "zone", () => dd.once("a", work, untyped({ cron: "0 2 * * *", timezone: "?" }))],
		["tz", "zone", () => schedule("a", { cron: "0 2 * * *", tz: "Asia/Tokyo" })],
		["timeZone", "zone", () => dd.once("a", work, untyped({ cron: "0 2 * * *", timeZone: "Asia/Tokyo" }))],
		["attempts", "maxAttempts", () => schedule("a", { every: "1h", attempts: 1 })],
		["mode", "shared: true", () => dd.lockAll([{ name: "a", ...untyped({ mode: "shared" }) }])],
	];
	for (const [wrong, right, call] of cases) {
		it(`rejects ${wrong} each time, before any request`, async () => {
			const want = { name: "RefusedError", code: "invalid_field", message: `There is no option ${wrong}. Use ${right} instead.` };
			await assert.rejects(call, want);
			await assert.rejects(call, want);
			assert.deepEqual(requests, []);
		});
	}

	it("rejects a client's api_key", () => {
		const platform = new World().platform(grantingAll(requests));
		assert.throws(() => new SimClient(platform, untyped({ api_key: "s3cret" })), { message: "There is no option api_key. Use apiKey instead." });
	});
});
