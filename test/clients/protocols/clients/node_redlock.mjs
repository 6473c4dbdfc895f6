import assert from "node:assert/strict";

import { check, load } from "./check.mjs";

const { default: Redlock } = await load("redlock");
const { default: Redis } = await load("ioredis");

const open = (host, port, options) => new Redlock([new Redis(port, host)], options);

await check("redlock", {
	async lock(host, port) {
		const redlock = open(host, port, { retryCount: 0 });
		const lock = await redlock.lock("redlock:lock", 60_000);
		await assert.rejects(redlock.lock("redlock:lock", 60_000), { name: "LockError" });
		await lock.unlock();
		await (await redlock.lock("redlock:lock", 60_000)).unlock();
	},
	async wait(host, port) {
		const redlock = open(host, port, { retryCount: 600, retryDelay: 100 });
		const first = await redlock.lock("redlock:wait", 60_000);
		setTimeout(() => first.unlock(), 300);
		await (await redlock.lock("redlock:wait", 60_000)).unlock();
	},
	async renew(host, port) {
		const lock = await open(host, port).lock("redlock:renew", 30_000);
		await lock.extend(90_000);
		assert.ok((await new Redis(port, host).pttl("redlock:renew")) > 60_000);
		await lock.unlock();
	},
	async "several at once"(host, port) {
		const redlock = open(host, port, { retryCount: 0 });
		const both = await redlock.lock(["redlock:a", "redlock:b"], 60_000);
		await assert.rejects(redlock.lock("redlock:b", 60_000), { name: "LockError" });
		await both.unlock();
	},
});
