// Tests when a lease ends, and what its release reports, in virtual time.
import assert from "node:assert/strict";
import { describe, it } from "node:test";

import { LeaseLostError, RefusedError } from "../src/values/errors.js";
import type { Lease } from "../src/locks/lease.js";
import { type Network, grantingAll, holder, perfect, problem, replyOf, scripted, SimClient, type SimResponse, SimServer, untilAborted, World } from "./world.js";

describe("the end of a lease", () => {
	it("the signal shows an expiry before any timer has run", async () => {
		const world = new World();
		const platform = world.platform(perfect(new SimServer(world)));
		let blocked = 0;
		const dd = new SimClient({ ...platform, now: () => platform.now() + blocked }, {}, ["http://a:1"]);
		const work = (_: unknown, signal: AbortSignal) => {
			blocked = 30_000;
			signal.throwIfAborted();
			assert.fail("the work continued without the lock");
		};
		await assert.rejects(world.run(dd.withLock("db", work, { signal: new AbortController().signal })), LeaseLostError);
	});

	it("withLock starts no work under a lease that expired during other work", async () => {
		const world = new World();
		const server = new SimServer(world);
		const dd = new SimClient(world.platform(perfect(server)));
		const started: string[] = [];
		const blockUnder = (name: string) =>
			dd.withLock(name, () => {
				started.push(name);
				world.suspend(30_000);
			});
		await world.run(Promise.all(["a", "b"].map((name) => assert.rejects(blockUnder(name), LeaseLostError))));
		assert.deepEqual(started, ["a"]);
		assert.equal(holder(server, "b"), undefined);
	});

	for (const kind of ["lease", "session", "lock in a session"]) {
		it(`releasing a ${kind} after its deadline reports the loss, although nothing has noticed it`, async () => {
			const world = new World();
			const dd = new SimClient(world.platform(grantingAll([])));
			const session = await world.run(dd.session());
			const held = kind === "session" ? session : await world.run((kind === "lease" ? dd : session).lock("db"));

			world.suspend(3_600_000); // no timer runs, and the server accepts the release

			await assert.rejects(world.run(held.release()), { name: "LeaseLostError", code: "lease_expired" });
		});
	}

	it("a lease ends on the client before it expires on the server", async () => {
		const world = new World();
		const server = new SimServer(world, 1.009);
		let partitioned = false;
		const dd = new SimClient(world.platform((request, signal) => (partitioned ? untilAborted(signal) : perfect(server)(request, signal))));
		const lease = await world.run(dd.lock("db", { ttl: "10s" }));
		let lostAt = 0;
		lease.signal.addEventListener("abort", () => (lostAt = world.now));
		partitioned = true;
		const why = await world.run(lease.over());
		assert.ok(why instanceof LeaseLostError);
		assert.equal(why.code, "lease_expired");
		assert.match(why.message, /lock "db".*not renewed in time/);
		assert.equal(holder(server), 1, "it is still held on the server");
		assert.ok(lostAt > 9_000, "the lease ended too early");
		assert.throws(() => lease.check(), why);
		assert.equal(lease.remainingMs, 0);
		partitioned = false;
		await assert.rejects(world.run(lease.release()), why);
		assert.ok(!lease.held, "a lost lease must stay lost");
	});

	it("a system suspend counts against the TTL", async () => {
		const world = new World();
		const dd = new SimClient(world.platform(perfect(new SimServer(world))));
		const long = await world.run(dd.lock("long", { ttl: "1h" }));
		const short = await world.run(dd.lock("short", { ttl: "10s" }));
		world.suspend(60_000);
		assert.ok(!short.held, "before any timer has fired");
		assert.ok(long.held);
		await world.run(world.sleep(2_000));
		assert.ok(short.signal.aborted);
	});

	it("a rejected renewal ends the lease immediately", async () => {
		const world = new World();
		const network = scripted((method, path) => {
			if (path.endsWith("/renew")) return problem(409, "broken", { by: "ops", reason: "it hangs", detail: "ops broke the hold: it hangs." });
			return method === "POST" ? { status: 200, body: {} } : problem(404, "not_held");
		});
		const withKey: Network = async (request, signal) => {
			const key = (JSON.parse(request.body ?? "{}") as { key?: string }).key;
			if (!request.url.endsWith("/renew") && request.method === "POST") {
				request.onSend();
				return replyOf({ status: 200, body: { key, token: 7, ttl: 30, expires_in: 30 } });
			}
			return network(request, signal);
		};
		const dd = new SimClient(world.platform(withKey));
		const lease = await world.run(dd.lock("db"));
		const why = await world.run(lease.over());
		assert.ok(why instanceof LeaseLostError);
		assert.equal(why.code, "broken");
		assert.equal(why.problem?.by, "ops");
		assert.ok(world.now <= 10_000);
	});

	it("a failed renewal during a handover is not a loss", async () => {
		const world = new World();
		const network: Network = async (request) => {
			request.onSend();
			if (request.url.endsWith("/renew")) return replyOf(problem(404, "not_held"));
			// renewals happen meanwhile
			if (request.url.endsWith("/handover")) await world.sleep(15_000);
			const { key } = JSON.parse(request.body ?? "{}") as { key?: string };
			return replyOf({ status: 200, body: { key, token: 7, ttl: 30, expires_in: 30, released: true } });
		};
		const dd = new SimClient(world.platform(network), { tryTimeout: "20s", retryTimeout: "20s" });
		const lease = await world.run(dd.lock("db"));
		await world.run(lease.handOver("next"));
		assert.equal((lease.signal.reason as { code: string }).code, "lease_released");
	});

	it("a failed renewal after a rejected handover is a loss", async () => {
		const world = new World();
		const server = perfect(new SimServer(world));
		const network: Network = async (request, signal) => {
			if (request.url.endsWith("/handover")) return replyOf(problem(409, "no_successor"));
			if (request.url.endsWith("/renew")) return replyOf(problem(409, "broken"));
			return server(request, signal);
		};
		const dd = new SimClient(world.platform(network));
		const lease = await world.run(dd.lock("db"));
		await assert.rejects(world.run(lease.handOver("nobody")), { code: "no_successor" });

		await world.run(world.sleep(15_000)); // after the first renewal, and long before the expiry
		assert.equal((lease.signal.reason as { code: string } | undefined)?.code, "broken");
	});

	it("close ends leases on the client but does not release them", async () => {
		const world = new World();
		const server = new SimServer(world);
		const dd = new SimClient(world.platform(perfect(server)));
		const lease = await world.run(dd.lock("db"));
		const waits = dd.lock("db");
		const refused = assert.rejects(waits, { code: "client_closed" });
		await world.run(world.sleep(10));
		await world.run(dd.close());
		await refused;
		assert.ok(lease.signal.aborted);
		assert.equal(holder(server), 1);
		assert.equal(server.locks.get("db")?.queue.length, 0);
		await assert.rejects(world.run(dd.lock("other")), { code: "client_closed" });
	});
});

describe("usage reports", () => {
	it("a rejected usage report still releases the lock", async () => {
		const world = new World();
		const server = new SimServer(world);
		const network: Network = async (request, signal) => {
			if (request.url.includes("?used=")) return replyOf(problem(400, "invalid_parameter"));
			const reply = await perfect(server)(request, signal);
			return { ...reply, text: async () => (await reply.text()).replace("{", '{"per":60,') };
		};
		const dd = new SimClient(world.platform(network));
		const lease = await world.run(dd.lock("db"));
		lease.used(1);
		await world.run(lease.release());
		assert.equal(holder(server), undefined);
	});

	it("usage is reported per lock, even after the lease was lost", async () => {
		const world = new World();
		const releases: string[] = [];
		const network: Network = (request) => {
			if (request.method === "DELETE") releases.push(request.url);
			if (!request.url.endsWith("/v1/locks")) return Promise.resolve(replyOf(problem(404, "not_held")));
			const { key } = JSON.parse(request.body ?? "") as { key: string };
			return Promise.resolve(replyOf({ status: 200, body: { key, token: 7, ttl: 30, expires_in: 30, names: [{ name: "a&1", per: 60 }, { name: "b", per: 60 }] } }));
		};
		const lease = await world.run(new SimClient(world.platform(network)).lockAll(["a&1", "b"]));
		await world.run(lease.over());
		for (const invalid of [0.5, "2" as unknown as number]) assert.throws(() => lease.used(invalid, "b"), RefusedError);
		lease.used(4, "b");
		lease.used(5, "a&1");
		await assert.rejects(world.run(lease.release()), LeaseLostError);
		assert.deepEqual(releases, ["http://a:1/v1/locks/b?used=4&usage=5:a%261"]);
	});
});

describe("a retry after a lost response", () => {
	const operations = {
		release: (lease: Lease) => lease.release(),
		handover: (lease: Lease) => lease.handOver("next"),
	};

	for (const [what, operation] of Object.entries(operations)) {
		/** Runs the operation. Its first attempt gets no response, and its retry this rejection. */
		async function retried(rejection: SimResponse): Promise<void> {
			const world = new World();
			const server = perfect(new SimServer(world));
			const ending = scripted((_method, _path, count) => (count === 1 ? undefined : rejection));
			const network: Network = (request, signal) => (request.method === "DELETE" || request.url.endsWith("/handover") ? ending : server)(request, signal);

			const lease = await world.run(new SimClient(world.platform(network)).lock("db"));
			await world.run(operation(lease));
		}

		it(`differs from a first attempt at a ${what}, which fails if it finds no lease`, async () => {
			const world = new World();
			const server = perfect(new SimServer(world));
			const gone = scripted(() => problem(404, "not_held"));
			const network: Network = (request, signal) => (request.method === "DELETE" || request.url.endsWith("/handover") ? gone : server)(request, signal);

			const lease = await world.run(new SimClient(world.platform(network)).lock("db"));
			await assert.rejects(world.run(operation(lease)), { name: "LeaseLostError", code: "not_held" });
		});

		it(`completes a ${what} if it finds no lease`, async () => {
			await assert.doesNotReject(retried(problem(404, "not_held")));
		});

		it(`fails a ${what} if it finds a force-release`, async () => {
			await assert.rejects(retried(problem(409, "broken")), { name: "LeaseLostError", code: "broken" });
		});
	}
});
