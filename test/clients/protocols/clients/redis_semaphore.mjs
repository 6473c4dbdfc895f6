import assert from "node:assert/strict";

import { check, load } from "./check.mjs";

const { Mutex, TimeoutError } = await load("redis-semaphore");
const { default: Redis } = await load("ioredis");

await check("redis-semaphore", {
	async lock(host, port) {
		const redis = new Redis(port, host);
		const mine = new Mutex(redis, "lock", { lockTimeout: 60_000 });
		await mine.acquire();
		assert.equal(await new Mutex(redis, "lock").tryAcquire(), false);
		await mine.release();
		assert.equal(mine.isAcquired, false);
	},
	async wait(host, port) {
		const redis = new Redis(port, host);
		const [first, second] = [new Mutex(redis, "wait"), new Mutex(redis, "wait", { acquireTimeout: 60_000 })];
		await first.acquire();
		await assert.rejects(new Mutex(redis, "wait", { acquireTimeout: 200 }).acquire(), TimeoutError);
		setTimeout(() => first.release(), 300);
		await second.acquire();
		await second.release();
	},
	async renew(host, port) {
		const redis = new Redis(port, host);
		const mine = new Mutex(redis, "renew", { lockTimeout: 60_000, refreshInterval: 50 });
		await mine.acquire();
		for (let before = Infinity, now = before; now <= before; ) {
			before = now;
			now = await redis.pttl("mutex:renew");
			assert.ok(now > 0);
		}
		await mine.release();
	},
});
