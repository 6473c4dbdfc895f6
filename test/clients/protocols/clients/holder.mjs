// Holds locks with a Redis or MySQL library, for the table of silent failures in test/torture.
//
// Usage: holder.mjs ioredis|redis-semaphore|mysql2
//
// It speaks the operations connect, acquire, check and release of the driver protocol in
// test/clients/conformance/README.md. Each client has one connection and one lock.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";

import Redis from "ioredis";
import mysql from "mysql2/promise";
import { Mutex } from "redis-semaphore";

const ca = readFileSync(process.env.DOUBLEDUTCH_CA_CERT);
const secret = () => readFileSync(process.env.DOUBLEDUTCH_API_KEY_FILE, "utf8").trim();

async function connectRedis(host, port, options) {
	const redis = new Redis({ host, port, tls: { ca }, password: secret(), ...options });
	Object.defineProperty(redis.options, "password", { get: secret }); // read for each new connection
	redis.on("error", (error) => console.error(host, String(error)));
	await redis.ping();
	return redis;
}

// Each function connects, and returns a function that acquires a lock. The TTL is in milliseconds.
const libraries = {
	// Renews after each third of the TTL, and retries every second until the TTL has run out.
	async ioredis(host, port) {
		const redis = await connectRedis(host, port);
		return async (name, ttl) => {
			const value = randomUUID();
			const ifMine = (command) => redis.eval(`if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call(${command}) end return 0`, 1, name, value, ttl);
			let deadline = performance.now() + ttl;
			const holds = () => performance.now() < deadline;
			assert.equal(await redis.set(name, value, "PX", ttl, "NX"), "OK");
			void (async () => {
				let delay = ttl / 3;
				while ((await sleep(delay), holds())) {
					const sent = performance.now();
					try {
						assert.equal(await ifMine(`"pexpire", KEYS[1], ARGV[2]`), 1);
						if (holds()) [deadline, delay] = [sent + ttl, ttl / 3];
					} catch (error) {
						console.error(name, String(error));
						delay = 1000;
					}
				}
			})();
			return { holds, release: () => ((deadline = 0), ifMine(`"del", KEYS[1]`)) };
		};
	},

	// The library renews by itself. Without a command timeout, it would not notice a silent node.
	async "redis-semaphore"(host, port) {
		const redis = await connectRedis(host, port, { commandTimeout: 15_000 });
		// An error in a renewal is an unhandled rejection, which ends the application. Here it must
		// end only one holder.
		class OneOfMany extends Mutex {
			_refresh() {
				return super._refresh().catch((error) => (console.error(this._key, String(error)), false));
			}
		}
		return async (name, ttl) => {
			const mutex = new OneOfMany(redis, name.replace(/^mutex:/, ""), { lockTimeout: ttl, refreshInterval: ttl / 3, onLockLost() {} });
			await mutex.acquire();
			return { holds: () => mutex.isAcquired, release: () => mutex.release() };
		};
	},

	// Checks its lock as docs/migrate/mysql.md advises.
	async mysql2(host, port) {
		const connection = await mysql.createConnection({ host, port, user: "app", password: secret(), ssl: { ca } });
		connection.on("error", (error) => console.error(host, String(error)));
		const expectOne = async (sql, values, timeout) => assert.deepEqual((await connection.query({ sql, values, timeout, rowsAsArray: true }))[0], [[1]]);
		return async (name) => {
			await expectOne("SELECT GET_LOCK(?, -1)", [name]);
			let isHeld = true;
			void (async () => {
				while ((await sleep(2000), isHeld)) await expectOne("SELECT IS_USED_LOCK(?) = CONNECTION_ID()", [name], 5000);
			})().catch((error) => {
				console.error(name, String(error));
				isHeld = false;
				connection.destroy();
			});
			return { holds: () => isHeld, release: () => ((isHeld = false), expectOne("SELECT RELEASE_LOCK(?)", [name])) };
		};
	},
};

const [clients, leases] = [new Map(), new Map()];
const operations = {
	async connect({ client, servers }) {
		const [host, port] = servers[0].split(":");
		clients.set(client, await libraries[process.argv[2]](host, Number(port)));
	},
	acquire: async ({ client, lease, lock, ttl }) => leases.set(lease, await clients.get(client)(lock, ttl * 1000)),
	check: async ({ lease }) => assert.ok(leases.get(lease).holds(), "the lock is lost"),
	release: async ({ lease }) => leases.get(lease).release(),
};

for await (const line of createInterface({ input: process.stdin })) {
	const { id, op, ...fields } = JSON.parse(line);
	operations[op](fields).then(
		() => console.log(JSON.stringify({ id })),
		(error) => console.log(JSON.stringify({ id, error: "other", message: String(error) })),
	);
}
process.exit(); // without waiting for open connections
