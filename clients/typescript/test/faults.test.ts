// Tests server, network and clock faults in virtual time.
import assert from "node:assert/strict";
import { describe, it } from "node:test";

import { HeldError, LeaseLostError, LeaseReleasedError, RefusedError, TaskUnsettledError, UnavailableError, UnknownOutcomeError } from "../src/errors.js";
import { uptimeClock } from "../src/node/platform.js";
import { suspendAwareClock, TransportError } from "../src/platform.js";
import { type SimResponse, type Network, perfect, problem, replyOf, SimClient, SimServer, untilAborted, World } from "./world.js";

/** A network that responds with the result of `f`, or never if that is `undefined`. */
function scripted(f: (method: string, path: string, count: number) => SimResponse | undefined): Network {
	let count = 0;
	return (request, signal) => {
		request.onSend();
		const response = f(request.method, new URL(request.url).pathname, ++count);
		return response ? Promise.resolve(replyOf(response)) : untilAborted(signal);
	};
}

function holder(server: SimServer, name = "db"): number | undefined {
	return server.locks.get(name)?.hold?.token;
}

describe("how long a wait survives each class of error, with a TTL of 60 s", () => {
	const page = (status: number): SimResponse => ({ status, body: {} });
	for (const [what, isQueued, error, thrown, seconds] of [
		["a proxy's 404 at first contact", false, page(404), RefusedError, 0],
		["an auth error of a new call", false, problem(401, "unauthorized"), RefusedError, 0],
		["a proxy's 404", true, page(404), UnavailableError, 60],
		["an auth error", true, problem(403, "forbidden"), RefusedError, 60],
		["a proxy's 413", true, page(413), RefusedError, 0],
	] as const) {
		it(what, async () => {
			const world = new World();
			let polls = 0;
			const network: Network = (request) => {
				const { key } = JSON.parse(request.body ?? "{}") as { key?: string };
				return Promise.resolve(replyOf(isQueued && polls++ === 0 ? { status: 202, body: { key, waiting: true } } : error));
			};
			await assert.rejects(world.run(new SimClient(world.platform(network), {}, ["http://a:1"]).lock("db", { ttl: "60s" })), thrown);
			assert.ok(world.now >= seconds * 1000 && world.now <= (seconds + 3) * 1000, `it took ${String(world.now)} ms`);
		});
	}
});

describe("retries", () => {
	/** A network that queues the first poll, and passes all later requests to `then`. */
	function queuing(then: Network): Network {
		let polls = 0;
		return (request, signal) => {
			if (polls++ > 0) return then(request, signal);
			const { key } = JSON.parse(request.body ?? "{}") as { key?: string };
			return Promise.resolve(replyOf({ status: 202, body: { key, waiting: true } }));
		};
	}

	it("a long Retry-After does not cost a waiter its queue position", async () => {
		const world = new World();
		const server = perfect(new SimServer(world));
		const page = { ...replyOf({ status: 503, body: {} }), retryAfter: "120" };
		const network = queuing((request, signal) => (world.now === 0 ? Promise.resolve(page) : server(request, signal)));
		await world.run(new SimClient(world.platform(network)).lock("db"));
		assert.ok(world.now >= 5_000 && world.now < 7_000, `it took ${String(world.now)} ms`);
	});

	it("a release succeeds if the only server takes 2.5 s for each response", async () => {
		const world = new World();
		const server = perfect(new SimServer(world));
		let releases = 0;
		const slow: Network = async (request, signal) => {
			if (request.method === "DELETE") releases++;
			const reply = await server(request, signal);
			return Promise.race([world.sleep(2_500).then(() => reply), untilAborted(signal)]);
		};
		const lease = await world.run(new SimClient(world.platform(slow)).lock("db"));
		await world.run(lease.release());
		assert.ok(releases <= 3, `${String(releases)} requests`);
	});

	it("a progress report just before maxHold names that limit, even if timers fire early", async () => {
		const world = new World();
		const network: Network = async (request) => {
			const { key } = JSON.parse(request.body ?? "{}") as { key?: string };
			if (request.url.endsWith("/renew")) await world.sleep(100);
			return replyOf({ status: 200, body: { key, status: "claimed", token: 1, attempt: 1, ttl: 30, expires_in: 30 } });
		};
		const dd = new SimClient({ ...world.platform(network), after: (ms, f) => world.after(ms > 1 ? ms - 1 : ms, f) });
		const done = dd.once("t", (claim) => claim.progress("half"), { maxHold: "50ms" });
		await assert.rejects(world.run(done), { code: "max_hold" });
	});

	it("a renewal succeeds if its first connection is dead and the only server is slower than the try timeout", async () => {
		const world = new World();
		const server = perfect(new SimServer(world));
		let renewals = 0;
		const slow: Network = async (request, signal) => {
			if (!request.url.endsWith("/renew")) return server(request, signal);
			if (renewals++ === 0) return untilAborted(signal);
			const reply = await server(request, signal);
			return Promise.race([world.sleep(3_500).then(() => reply), untilAborted(signal)]);
		};
		const lease = await world.run(new SimClient(world.platform(slow)).lock("db"));
		await world.run(world.sleep(31_000));
		lease.check();
	});

	it("one request's rejection does not delay other requests", async () => {
		const world = new World();
		const server = perfect(new SimServer(world));
		const full = { ...replyOf(problem(429, "share_used")), retryAfter: "5" };
		const dd = new SimClient(world.platform((request, signal) => (request.url.endsWith("/other") ? Promise.resolve(full) : server(request, signal))));
		const lease = await world.run(dd.lock("db"));
		await assert.rejects(world.run(dd.tryLock("other")), UnavailableError);
		await world.run(lease.release());
		assert.equal(world.now, 0);
	});

	it("an exceeded quota had no effect", async () => {
		for (const code of ["share_used", "too_fast"]) {
			const world = new World();
			const dd = new SimClient(world.platform(scripted(() => problem(429, code))));
			await assert.rejects(world.run(dd.tryLock("db")), { code: "unavailable" });
		}
	});

	// A last attempt that starts just before the deadline has too little time to show anything.
	for (const [deniedUntil, thrown] of [[1, UnknownOutcomeError], [27_000, UnknownOutcomeError], [31_000, RefusedError]] as const) {
		it(`an outage after ${String(deniedUntil)} ms of auth errors is reported as ${thrown.name}`, async () => {
			const world = new World();
			const network = queuing(async (request, signal) => {
				request.onSend();
				if (world.now >= deniedUntil) return untilAborted(signal);
				await world.sleep(deniedUntil);
				return replyOf(problem(401, "unauthorized"));
			});
			const dd = new SimClient(world.platform(network), { retryTimeout: "30s", tryTimeout: deniedUntil > 1 ? "60s" : "3s" });
			await assert.rejects(world.run(dd.lock("db", { ttl: "60s" })), thrown);
		});
	}

	it("a candidate survives any number of missed terms", async () => {
		const world = new World();
		const server = perfect(new SimServer(world));
		let polls = 0;
		const network: Network = (request, signal) => {
			if (++polls > 20) return server(request, signal);
			const { key } = JSON.parse(request.body ?? "{}") as { key?: string };
			return Promise.resolve(replyOf(polls % 2 === 1 ? { status: 202, body: { key, waiting: true } } : problem(409, "key_spent")));
		};
		assert.ok((await world.run(new SimClient(world.platform(network)).campaign("db"))).held);
	});

	// The work has not started, so the server's record decides whether it may still run.
	for (const [name, statuses, options, thrown] of [
		["a spent key is replaced", ["spent", "claimed"], {}, undefined],
		["a claim that expired on its way is replaced", ["expired", "claimed"], {}, undefined],
		["a counted attempt is not repeated", ["spent", "unknown"], { atMostOnce: true }, TaskUnsettledError],
		["the number of keys is limited", ["spent", "spent", "spent", "spent"], {}, LeaseLostError],
		["the caller's key is not replaced", ["spent"], { key: "k".repeat(32) }, LeaseLostError],
	] as const) {
		it(`once: ${name}`, async () => {
			const world = new World();
			const keys = new Set<string>();
			const respond = (path: string, key: string): SimResponse => {
				if (path.endsWith("/renew")) return problem(409, "not_claimant");
				if (path !== "/v1/tasks/n") return { status: 200, body: { status: "done" } };
				const status = statuses[keys.add(key).size - 1] ?? "spent";
				if (status === "spent") return problem(409, "key_spent");
				if (status === "unknown") return { status: 200, body: { name: "n", status } };
				return { status: 200, body: { name: "n", key, status: "claimed", attempt: 1, token: 1, ttl: 30, expires_in: status === "expired" ? 1 : 30 } };
			};
			const network: Network = (request) => {
				const { key = "" } = JSON.parse(request.body ?? "{}") as { key?: string };
				return Promise.resolve(replyOf(respond(new URL(request.url).pathname, key)));
			};
			let runs = 0;
			const done = world.run(new SimClient(world.platform(network)).once("n", () => ++runs, options));
			await (thrown ? assert.rejects(done, thrown) : done);
			assert.deepEqual([runs, keys.size], [thrown ? 0 : 1, statuses.length]);
		});
	}
});

describe("work that outlives a failed task is aborted during a long report", () => {
	for (const [what, renewal, reason, before] of [
		["as released, by the renewal that finds the claim ended", problem(409, "not_claimant"), LeaseReleasedError, 11_000],
		["as lost, at the deadline", problem(503, "unavailable"), LeaseLostError, 30_000],
	] as const) {
		it(what, async () => {
			const world = new World();
			const network: Network = (request) => {
				const { key } = JSON.parse(request.body ?? "{}") as { key?: string };
				if (request.url.endsWith("/renew")) return Promise.resolve(replyOf(renewal));
				if (request.url.endsWith("/fail")) return world.sleep(40_000).then(() => replyOf({ status: 200, body: { status: "open" } }));
				return Promise.resolve(replyOf({ status: 200, body: { key, status: "claimed", ttl: 30, expires_in: 30 } }));
			};
			const aborts: { at: number; why: unknown }[] = [];
			const task = new SimClient(world.platform(network), { tryTimeout: "1h", retryTimeout: "1h" }).once("t", (_, signal) => {
				signal.addEventListener("abort", () => aborts.push({ at: world.now, why: signal.reason }));
				throw new RangeError("one of several parallel steps has failed");
			});
			await assert.rejects(world.run(task), RangeError);
			assert.ok(aborts[0]?.why instanceof reason && aborts[0].at < before, JSON.stringify(aborts));
		});
	}
});

describe("faults", () => {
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

	it("a timeout fails over with the same lock key", async () => {
		const world = new World();
		const server = new SimServer(world);
		const keys = new Set<string>();
		const network: Network = async (request, signal) => {
			if (request.method === "POST") keys.add((JSON.parse(request.body ?? "") as { key: string }).key);
			if (!request.url.startsWith("http://b")) {
				request.onSend();
				return untilAborted(signal);
			}
			return perfect(server)(request, signal);
		};
		const dd = new SimClient(world.platform(network), {}, ["http://a:1", "http://b:1"]);
		const lease = await world.run(dd.lock("db"));
		assert.equal(lease.token, 1);
		assert.equal(keys.size, 1);
		assert.ok(world.now <= 4_000, `it took ${String(world.now)} ms`);
		await world.run(world.sleep(120_000)); // Renewals succeed despite the unresponsive server.
		assert.ok(lease.held);
		await world.run(lease.release());
		assert.equal(holder(server), undefined);
	});

	it("a final timeout does not hide the cause", async () => {
		const world = new World();
		const network: Network = async (request, signal) => {
			request.onSend();
			if (world.now < 900) throw new TransportError("refused by the browser");
			return untilAborted(signal);
		};
		const dd = new SimClient(world.platform(network), { retryTimeout: "1s" });
		await assert.rejects(world.run(dd.get("db")), /refused by the browser/);
		assert.equal(world.now, 1_000);
	});

	it("a lost response is retried without a second grant", async () => {
		const world = new World();
		const server = new SimServer(world);
		let lost = 0;
		const network: Network = async (request, signal) => {
			const reply = await perfect(server)(request, signal);
			if (lost++ % 2 === 0) throw new TransportError("connection reset");
			return reply;
		};
		const dd = new SimClient(world.platform(network));
		for (let token = 1; token <= 5; token++) {
			const lease = await world.run(dd.lock("db"));
			assert.equal(lease.token, token, "no grant was left behind");
			await world.run(lease.release());
		}
	});

	it("an aborted acquire is released even if the release overtakes it", async () => {
		const world = new World();
		const server = new SimServer(world);
		const network: Network = async (request, signal) => {
			request.onSend();
			// The acquire takes two seconds to arrive, and arrives even if the client aborts it.
			if (request.method === "POST") await world.sleep(2_000);
			return Promise.race([server.handle(request).then(replyOf), untilAborted(signal)]);
		};
		const dd = new SimClient(world.platform(network));
		const stop = new AbortController();
		const acquired = dd.lock("db", { signal: stop.signal });
		world.after(10, () => stop.abort(new Error("enough")));
		await assert.rejects(world.run(acquired), /enough/);
		assert.ok(world.now < 20, "the abort must take effect immediately");
		await world.run(world.sleep(2_500));
		assert.equal(holder(server), undefined);
		assert.equal((await world.run(dd.lock("db"))).token, 2, "want one earlier grant that was released");
	});

	it("an acquire that is aborted in the queue leaves it", async () => {
		const world = new World();
		const server = new SimServer(world);
		const dd = new SimClient(world.platform(perfect(server)));
		await world.run(dd.lock("db"));
		const stop = new AbortController();
		const waits = dd.lock("db", { signal: stop.signal });
		world.after(10_000, () => stop.abort());
		await assert.rejects(world.run(waits), { name: "AbortError" });
		await world.run(world.sleep(1));
		assert.equal(server.locks.get("db")?.queue.length, 0);
	});

	it("a long wait keeps its queue position and ends with HeldError", async () => {
		const world = new World();
		const server = new SimServer(world);
		const dd = new SimClient(world.platform(perfect(server)));
		const first = await world.run(dd.lock("db"));
		const places: number[] = [];
		const second = dd.lock("db", { onPlace: ({ position }) => places.push(position) });
		await assert.rejects(world.run(dd.lock("db", { wait: "1m" })), HeldError);
		assert.ok(world.now >= 60_000 && world.now < 61_000);
		await world.run(first.release());
		assert.equal((await world.run(second)).token, 2);
		assert.ok(places.length > 10 && places.every((waiter) => waiter === 1));
	});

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

	it("the combined clock includes suspend and ignores a wall clock that is set back", () => {
		let [monotonic, other] = [0, 1e12];
		const now = suspendAwareClock(
			() => monotonic,
			() => other,
			50,
		);
		monotonic += 1_000;
		other += 1_003;
		assert.equal(now(), 1_000);
		other -= 3_600_000; // the wall clock is set back
		assert.equal(now(), 1_000);
		monotonic += 10;
		other += 60_010; // suspended for a minute
		assert.ok(now() >= 61_010 && now() < 61_100);
	});

	it("uptime is read only when the clocks diverge", (t) => {
		let [monotonic, wallClock, up, asked] = [0, 1e12, 5, 0];
		t.mock.method(performance, "now", () => monotonic);
		t.mock.method(Date, "now", () => wallClock);
		const now = uptimeClock(() => (asked++, up));
		const pass = (ms: number, asleep = 0) => {
			monotonic += ms;
			wallClock += ms + asleep;
			up += (ms + asleep) / 1_000;
			return Math.round(now());
		};
		now();
		assert.deepEqual([pass(1_000), pass(500), asked], [6_000, 6_500, 1]);
		assert.deepEqual([pass(0, 60_000), pass(10), asked], [66_500, 66_510, 2]);
		wallClock -= 3_600_000; // the wall clock is set back
		assert.deepEqual([pass(10), asked], [66_520, 3]);
	});

	it("a TTL of months does not overflow a timer", async () => {
		const world = new World();
		let requests = 0;
		const server = new SimServer(world);
		const counting: Network = (request, signal) => {
			requests++;
			return perfect(server)(request, signal);
		};
		const dd = new SimClient(world.platform(counting));
		const lease = await world.run(dd.lock("db", { ttl: "300d" }));
		await world.run(world.sleep(3_600_000));
		assert.ok(lease.held);
		assert.equal(requests, 2, "want the acquire and the renewal that confirms it");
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

	it("a grant that expires before it arrives throws UnavailableError", async () => {
		const world = new World();
		const server = new SimServer(world);
		const network: Network = async (request, signal) => {
			const reply = await perfect(server)(request, signal);
			if (!request.url.endsWith("/renew")) await world.sleep(20);
			return reply;
		};
		const dd = new SimClient(world.platform(network));
		for (const wait of ["0s", "1m"] as const) {
			await assert.rejects(world.run(dd.lock("db", { ttl: "10ms", wait })), { name: "UnavailableError", message: /too slowly for a ttl of 10 ms/ });
		}
		assert.ok(world.now < 1_000);
	});

	it("the default start limit applies only to a new task's first attempt", async () => {
		for (const [attempt, since, runs, startWithin, requested] of [
			[1, "02:45:00", true],
			[1, "02:45:05", false],
			[2, "02:45:05", true],
			[2, "02:45:05", false, "1m"],
			[2, "02:45:05", true, "1m", true],
		] as const) {
			const world = new World();
			let isNew = true;
			const network: Network = (request) => {
				request.onSend();
				const { key } = JSON.parse(request.body ?? "{}") as { key?: string };
				const claim = { key, status: "claimed", attempt, requested, token: 2, ttl: 30, expires_in: 30, slot: { start: "2026-01-01T02:30:00Z" } };
				const task = { status: "running", since: `2026-01-01T${since}Z` };
				if (request.method === "POST") return Promise.resolve(replyOf({ status: 200, body: claim }));
				const response = isNew && !startWithin ? problem(404, "no_task") : { status: 200, body: task };
				isNew = false;
				return Promise.resolve(replyOf(response));
			};
			const options = { cron: "30 2 * * *", ...(startWithin && { startWithin }) };
			const done = await world.run(new SimClient(world.platform(network)).once("nightly", () => 1, options));
			assert.equal(done.mine, runs);
		}
	});

	it("a scheduled task with wait 0 fails fast without a server", async () => {
		const world = new World();
		const refuse: Network = () => Promise.reject(new TransportError("connection refused", true));
		const task = new SimClient(world.platform(refuse)).once("nightly", () => 1, { cron: "30 2 * * *", wait: "0s" });
		await assert.rejects(world.run(task), UnavailableError);
		assert.ok(world.now < 100, `it took ${String(world.now)} ms`);
	});

	it("errors distinguish no effect from an unknown outcome", async () => {
		const world = new World();
		const refuse: Network = () => Promise.reject(new TransportError("connection refused", true));
		await assert.rejects(world.run(new SimClient(world.platform(refuse)).lock("db")), (error) => {
			assert.ok(error instanceof UnavailableError && !(error instanceof UnknownOutcomeError));
			assert.match(error.message, /lock "db".*connection refused/);
			return true;
		});
		assert.ok(world.now >= 15_000 && world.now < 17_000, "want the retry timeout plus one poll");
		const silent = new SimClient(world.platform(scripted(() => undefined)));
		await assert.rejects(world.run(silent.lock("db")), UnknownOutcomeError);
		const busy = new SimClient(world.platform(scripted(() => problem(429, "overloaded"))));
		await assert.rejects(world.run(busy.lock("db")), (error) => !(error instanceof UnknownOutcomeError) && error instanceof UnavailableError);
	});

	it("outages end on time", async () => {
		const networks = {
			down: () => Promise.reject(new TransportError("", true, "closed")),
			silent: scripted(() => undefined),
			"no leader": scripted(() => problem(503, "unavailable")),
			"wrong scheme": () => Promise.reject(new TransportError("", true, "plain")),
		} satisfies Record<string, Network>;
		for (const [network, wait, options, name, atLeast, atMost] of [
			["down", "0s", {}, "UnavailableError", 0, 0],
			["down", "2s", {}, "UnavailableError", 1_000, 2_000],
			["down", "0s", { retryTimeout: "20s" }, "UnavailableError", 20_000, 20_000],
			["down", "0s", { patience: "20s" }, "UnavailableError", 20_000, 20_000],
			["down", "2s", { retryTimeout: "20s" }, "UnavailableError", 1_000, 2_000],
			["silent", "0s", {}, "UnknownOutcomeError", 1_000, 1_000],
			["silent", "2s", {}, "UnknownOutcomeError", 2_000, 3_000],
			["no leader", "0s", {}, "UnavailableError", 500, 1_000],
			["no leader", "2s", {}, "UnavailableError", 1_000, 2_000],
			["wrong scheme", "1m", {}, "UnavailableError", 0, 0],
		] as const) {
			const world = new World();
			const dd = new SimClient(world.platform(networks[network]), { tryTimeout: "1s", ...options });
			await assert.rejects(world.run(dd.lock("db", { wait })), { name });
			assert.ok(world.now >= atLeast && world.now <= atMost, `${network}, wait ${wait}: took ${world.now} ms, want ${atLeast} to ${atMost}`);
		}
	});

	it("a foreign 200 is neither a release nor an event stream", async () => {
		const world = new World();
		const server = new SimServer(world);
		const page: Network = (request, signal) =>
			request.method === "POST" ? perfect(server)(request, signal) : Promise.resolve(replyOf({ status: 200, body: { maintenance: true } }));
		const dd = new SimClient(world.platform(page));
		const lease = await world.run(dd.lock("db"));
		await assert.rejects(world.run(lease.release()), { name: "UnknownOutcomeError", message: /status 200.*application\/json/ });
		await assert.rejects(world.run(dd.watch().next()), { name: "UnavailableError", message: /status 200.*application\/json/ });
	});

	it("usage is reported per lock, even after the lease was lost", async () => {
		const world = new World();
		const releases: string[] = [];
		const network: Network = (request) => {
			if (request.method === "DELETE") releases.push(request.url);
			if (!request.url.endsWith("/v1/locks")) return Promise.resolve(replyOf(problem(404, "not_held")));
			const { key } = JSON.parse(request.body ?? "") as { key: string };
			return Promise.resolve(replyOf({ status: 200, body: { key, token: 7, ttl: 30, expires_in: 30, names: [{ name: "a&1" }, { name: "b" }] } }));
		};
		const lease = await world.run(new SimClient(world.platform(network)).lockAll(["a&1", "b"]));
		await world.run(lease.over());
		for (const invalid of [0.5, "2" as unknown as number]) assert.throws(() => lease.used(invalid, "b"), RefusedError);
		lease.used(4, "b");
		lease.used(5, "a&1");
		await assert.rejects(world.run(lease.release()), LeaseLostError);
		assert.deepEqual(releases, ["http://a:1/v1/locks/b?used=4&usage=5:a%261"]);
	});

	it("a definitive error is not retried", async () => {
		const world = new World();
		let requests = 0;
		const network = scripted((_, __, count) => {
			requests = count;
			return problem(401, "unauthorized", { detail: "The API key is missing." });
		});
		await assert.rejects(world.run(new SimClient(world.platform(network)).lock("db")), (error) => {
			assert.ok(error instanceof RefusedError);
			assert.equal(error.code, "unauthorized");
			assert.match(error.message, /lock "db": The API key is missing/);
			return true;
		});
		assert.equal(requests, 1);
	});

	it("a response that is not from DoubleDutch is retried", async () => {
		const world = new World();
		const server = new SimServer(world);
		let count = 0;
		const network: Network = (request, signal) => {
			if (count++ > 0) return perfect(server)(request, signal);
			return Promise.resolve({ ...replyOf({ status: 200, body: {} }), text: () => Promise.resolve("<html>Please sign in</html>") });
		};
		assert.equal((await world.run(new SimClient(world.platform(network)).lock("db"))).token, 1);
	});

	it("a margin that is too large for the TTL is rejected", async () => {
		const world = new World();
		const server = new SimServer(world);
		const dd = new SimClient(world.platform(perfect(server)), { margin: "5s" });
		await assert.rejects(world.run(dd.lock("db", { ttl: "10s" })), /margin/);
		await world.run(world.sleep(1));
		assert.equal(holder(server), undefined);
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

describe("an outage that ends just before a deadline", () => {
	const silence = scripted(() => undefined);

	/** Acquires a lock with a TTL of 12 s. For `length` ms, the last server then meets `outage`. The others stay silent. */
	async function lockBeforeOutage(servers: string[], outage: Network, length: number) {
		const world = new World();
		const server = new SimServer(world);
		let end: number | undefined = undefined;
		const network: Network = (request, signal) => {
			if (end !== undefined && !request.url.startsWith(servers.at(-1) ?? "")) return silence(request, signal);
			return (world.now < (end ?? 0) ? outage : perfect(server))(request, signal);
		};
		const lease = await world.run(new SimClient(world.platform(network), {}, servers).lock("db", { ttl: "12s" }));
		end = world.now + length;
		return { world, server, lease };
	}

	for (const [what, servers, outage] of [
		["silence", ["http://a:1"], silence],
		["silence, and an address that stays silent", ["http://a:1", "http://b:1"], silence],
		["errors", ["http://a:1"], scripted(() => problem(503, "unavailable"))],
	] as const) {
		it(`costs no lease: ${what}`, async () => {
			const { world, lease } = await lockBeforeOutage([...servers], outage, 9_700); // of 11,380 ms
			await world.run(world.sleep(14_000));
			lease.check();
		});
	}

	it("does not prevent a release", async () => {
		const { world, server, lease } = await lockBeforeOutage(["http://a:1"], silence, 3_700); // of 5,000 ms
		await world.run(lease.release());
		assert.equal(holder(server), undefined);
	});
});

describe("a session's check of its locks", () => {
	/** Acquires a lock in a session. Later requests get the response and the delay that `respond` returns. */
	async function lockInSession(ttl: number, respond: (request: "renewal" | "listing" | "probe") => [SimResponse, number]) {
		const world = new World();
		const network: Network = async (request, signal) => {
			request.onSend();
			const isRenewal = request.url.endsWith("/renew");
			if (request.method === "POST" && !isRenewal) {
				const { key } = JSON.parse(request.body ?? "{}") as { key?: string };
				return replyOf({ status: 200, body: { key, token: 1, ttl: ttl / 1000, expires_in: ttl / 1000 } });
			}
			const [response, delay] = respond(!isRenewal ? "listing" : request.url.includes("/v1/sessions") ? "renewal" : "probe");
			await Promise.race([world.sleep(delay), untilAborted(signal)]);
			return replyOf(response);
		};
		const session = await world.run(new SimClient(world.platform(network)).session());
		return { world, session, lease: await world.run(session.lock("db")) };
	}

	/** The response to a renewal of a session, and the listing of its locks. */
	const sessionWith = (ttl: number, ...locks: object[]): SimResponse => ({ status: 200, body: { ttl: ttl / 1000, expires_in: ttl / 1000, locks } });

	for (const ttl of [3_000, 30_000, 300_000]) {
		for (const delay of [0.1 * ttl, 0.25 * ttl, 0.45 * ttl]) {
			it(`finds a broken lock with a TTL of ${ttl} ms and responses that take ${delay} ms`, async () => {
				const { world, session, lease } = await lockInSession(ttl, (request) => [request === "probe" ? problem(409, "broken") : sessionWith(ttl), delay]);
				await world.run(world.sleep(ttl / 3 + 3 * delay + 1)); // a renewal, the listing and the probe
				assert.throws(() => lease.check(), { code: "broken" });
				await world.run(world.sleep(3 * ttl));
				session.check();
			});
		}
	}

	it("does not bring back a replaced release request from a late listing", async () => {
		const askedBy = (owner: string) => sessionWith(3_000, { held: true, token: 1, asked: { owner } });
		let listings = 0;
		const { world, lease } = await lockInSession(3_000, (request) => (request === "listing" && listings++ === 0 ? [askedBy("old"), 1_500] : [askedBy("new"), 0]));
		const owners: string[] = [];
		lease.renewer.onAsked = ({ owner }) => owners.push(owner);
		await world.run(world.sleep(6_000));
		assert.deepEqual(owners, ["new"]);
	});
});

describe("a session after an outage", () => {
	/** Opens a session on a server that, while it is down, grants locks without responding, and releases none. */
	async function open() {
		const world = new World();
		const replies: (SimResponse | undefined)[] = []; // for the next acquires; `undefined` never responds
		const server = { isDown: false, isStopping: false, held: new Set<string>(), releases: 0, releaseDelay: 0, replies, lastKey: "" };
		const network: Network = async (request, signal) => {
			request.onSend();
			if (request.url.includes("/v1/sessions")) {
				return replyOf({ status: 200, body: request.method === "DELETE" ? { released: 0 } : { ttl: 30, expires_in: 30, locks: [], key_count: 9 } });
			}
			if (request.url.endsWith("/v1/cluster/id")) return replyOf(problem(404, "not_found"));
			if (request.method === "DELETE") {
				server.releases++;
				if (server.isDown) return replyOf(problem(503, "unavailable"));
				await world.sleep(server.releaseDelay);
				return replyOf(server.held.delete(request.headers["Lock-Key"] ?? "") ? { status: 200, body: { released: true } } : problem(404, "not_held"));
			}
			const { key } = JSON.parse(request.body ?? "{}") as { key: string };
			server.lastKey = key;
			if (replies.length > 0) {
				const reply = replies.shift();
				return reply ? replyOf({ ...reply, body: { key, ...reply.body } }) : untilAborted(signal);
			}
			server.held.add(key);
			if (server.isStopping) return replyOf(problem(503, "unavailable"));
			if (server.isDown) throw new TransportError("connection reset");
			return replyOf({ status: 200, body: { key, token: 1 } });
		};
		const dd = new SimClient(world.platform(network));
		return { world, server, key: dd.newKey(), session: await world.run(dd.session()) };
	}

	for (const what of ["a failed acquire", "an acquire that a stopping server rejects", "an unconfirmed release"]) {
		it(`releases the lock of ${what}, and then stops`, async () => {
			const { world, server, session } = await open();
			const lease = what.includes("acquire") ? undefined : await world.run(session.lock("db"));
			server.isStopping = what.includes("stopping");
			server.isDown = true;
			await assert.rejects(world.run<unknown>(lease?.release() ?? session.lock("db", { wait: "3s" })), UnavailableError);
			await world.run(world.sleep(60_000));
			assert.equal(server.held.size, 1);
			server.isDown = false;
			await world.run(world.sleep(11_000));
			assert.equal(server.held.size, 0);
			const { releases } = server;
			await world.run(world.sleep(60_000));
			assert.equal(server.releases, releases);
			session.check();
		});
	}

	for (const arrives of [true, false]) {
		it(`releases for two minutes after an unanswered attempt that ${arrives ? "arrives late" : "never arrives"}`, async () => {
			const { world, server, session } = await open();
			server.replies.push(undefined, { status: 202, body: { waiting: true } }, problem(409, "held"));
			await assert.rejects(world.run(session.lock("db", { wait: "20s" })), HeldError);
			await world.run(world.sleep(100_000));
			if (arrives) server.held.add(server.lastKey);
			await world.run(world.sleep(40_000));
			assert.equal(server.held.size, 0);
			const { releases } = server;
			await world.run(world.sleep(60_000));
			assert.equal(server.releases, releases);
		});
	}

	it("stops releasing when it has ended, so that the process can exit", async () => {
		const { world, server, session } = await open();
		server.isDown = true;
		await world.run(Promise.allSettled(Array.from({ length: 50 }, (_, i) => session.lock(`db${i}`, { wait: "3s" }))));
		await world.run(world.sleep(60_000));
		server.isDown = false;
		server.releaseDelay = 1_000;
		await world.run(world.sleep(20_000));
		await world.run(session.release());
		const { releases } = server;
		assert.ok(server.held.size > 10, "the retries had nearly finished");
		await world.run(world.sleep(60_000));
		assert.equal(server.releases, releases);
	});

	it("never releases the application's own lock key after a failed acquire", async () => {
		const { world, server, session, key } = await open();
		server.isDown = true;
		await assert.rejects(world.run(session.lock("db", { key, wait: "3s" })), UnknownOutcomeError);
		server.isDown = false;
		await world.run(world.sleep(60_000));
		assert.equal(server.releases, 0);
	});

	for (const when of ["before", "during"]) {
		it(`spares a lock key that the application uses again ${when} the retry of its release`, async () => {
			const { world, server, session, key } = await open();
			const lease = await world.run(session.lock("db", { key }));
			server.isDown = true;
			await assert.rejects(world.run(lease.release()), UnknownOutcomeError);
			Object.assign(server, { isDown: false, releases: 0, releaseDelay: 1_000 });
			while (when === "during" && server.releases === 0) {
				assert.ok(world.now < 60_000, "the release is not retried");
				await world.run(world.sleep(100));
			}
			await world.run(session.lock("db", { key }));
			await world.run(world.sleep(60_000));
			assert.ok(server.held.has(key));
		});
	}
});
