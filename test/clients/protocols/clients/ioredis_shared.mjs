// redis-semaphore's mutex, with 50 concurrent tasks that share one ioredis connection.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";

import { check, load } from "./check.mjs";

const { Mutex } = await load("redis-semaphore");
const { default: Redis } = await load("ioredis");

const tasks = (task) => Promise.all(Array.from({ length: 50 }, (_, i) => task(i)));

await check("redis-semaphore", {
	async "50 tasks contend"(host, port) {
		const redis = new Redis(port, host);
		const held = new Set();
		await tasks(async (i) => {
			for (let round = 0; round < 4; round++) {
				const name = `shared:contend:${(i + round) % 10}`;
				const mutex = new Mutex(redis, name, { lockTimeout: 60_000, acquireTimeout: 600_000 });
				await mutex.acquire();
				assert.ok(!held.has(name), `two tasks hold ${name}`);
				held.add(name);
				await sleep(1);
				held.delete(name);
				await mutex.release();
			}
		});
	},
	async "50 tasks renew"(host, port) {
		const redis = new Redis(port, host);
		const lost = [];
		await tasks(async (i) => {
			const options = { lockTimeout: 10_000, refreshInterval: 100, onLockLost: (error) => lost.push(error) };
			const mutex = new Mutex(redis, `shared:renew:${i}`, options);
			await mutex.acquire();
			await sleep(1_000);
			assert.equal(await redis.get(`mutex:shared:renew:${i}`), mutex.identifier);
			await mutex.release();
		});
		assert.deepEqual(lost, []);
	},
});
