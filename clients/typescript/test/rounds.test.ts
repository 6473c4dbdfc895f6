// Tests that renewals start in rounds when many are due at once.
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";

import type { DelegatedLease, News } from "../src/keeper/delegation.js";
import { nodePlatform } from "../src/node/transport/platform.js";
import { ROUND_SIZE } from "../src/node/keeper/rounds.js";
import { grantingAll, SimClient, World } from "./world.js";

describe("the rounds of renewals", () => {
	it("start one round in each turn of the event loop, in order", async () => {
		const platform = nodePlatform(() => ({}));
		const all = Array.from({ length: 2 * ROUND_SIZE + 1 }, (_, number) => number);
		const started: number[] = [];

		for (const number of all) platform.paceRenewal?.({ start: () => started.push(number), isLate: () => false });

		assert.equal(started.length, ROUND_SIZE);
		await nextTurn();
		assert.equal(started.length, 2 * ROUND_SIZE);
		await nextTurn();
		assert.deepEqual(started, all);
	});

	it("start a renewal last if its lease is about to expire", async () => {
		const platform = nodePlatform(() => ({}));
		const started: number[] = [];
		await nextTurn(); // the previous test's round ends

		for (let number = 0; number < ROUND_SIZE + 3; number++) {
			platform.paceRenewal?.({ start: () => started.push(number), isLate: () => number === ROUND_SIZE });
		}

		await nextTurn();
		assert.deepEqual(started.slice(ROUND_SIZE), [ROUND_SIZE + 1, ROUND_SIZE + 2, ROUND_SIZE]);
	});

	it("hold a renewal back until its turn, and send none for a lease that was released meanwhile", async () => {
		const world = new World();
		const requests: string[] = [];
		const waiting: (() => void)[] = [];
		const dd = new SimClient({ ...world.platform(grantingAll(requests)), paceRenewal: (renewal) => void waiting.push(() => renewal.start()) });
		const renewals = () => requests.filter((request) => request.endsWith("/renew"));
		await world.run(dd.lock("kept"));
		const released = await world.run(dd.lock("released"));

		await world.run(world.sleep(15_000));
		assert.equal(waiting.length, 2);
		assert.deepEqual(renewals(), []);

		await world.run(released.release());
		for (const start of waiting) start();
		await world.run(world.sleep(1));
		assert.equal(renewals().length, 1);
		assert.match(renewals()[0] ?? "", /kept/);
	});

	for (const [name, isMakingProgress, want] of [["hold back an event loop that backs up the thread", true, 0], ["do not hold back an event loop whose thread runs but renews nothing", false, 1]] as const) {
		it(name, async () => {
			const world = new World();
			const requests: string[] = [];
			const platform = { ...world.platform(grantingAll(requests)), paceRenewal: () => undefined };
			const dd = new SimClient(platform, {}, undefined, () => ({ id: 0, isActive: true, isMakingProgress: () => isMakingProgress, update: () => undefined, takeNews: () => [], end: () => undefined }));
			await world.run(dd.lock("a"));

			await world.run(world.sleep(16_000));

			assert.equal(requests.filter((request) => request.endsWith("/renew")).length, want);
		});
	}
});

describe("an event loop whose thread cannot connect", () => {
	it("renews after a third of the TTL, instead of half", async () => {
		const world = new World();
		const requests: string[] = [];
		const news: News[] = [];
		const delegation = { id: 0, isActive: true, isMakingProgress: () => false, update: () => undefined, takeNews: () => news.splice(0), end: () => undefined };
		let lease: DelegatedLease | undefined;
		const dd = new SimClient(world.platform(grantingAll(requests)), {}, undefined, (_, delegated) => {
			lease = delegated;
			return delegation;
		});
		await world.run(dd.lock("a"));
		await world.run(world.sleep(10_100)); // just after a periodic check of the clock

		delegation.isActive = false;
		news.push({ kind: "failed", why: "connection refused" });
		lease?.onNews();
		await world.run(world.sleep(300));

		assert.equal(requests.filter((request) => request.endsWith("/renew")).length, 1);
	});
});
