// Tests which errors are retried, for how long, and how they are reported, in virtual time.
import assert from "node:assert/strict";
import { describe, it } from "node:test";

import type { ClientOptions } from "../src/client.js";
import { RefusedError, UnavailableError, UnknownOutcomeError } from "../src/values/errors.js";
import { TransportError } from "../src/transport/platform.js";
import type { Duration } from "../src/values/values.js";
import { type SimResponse, type Network, holder, perfect, problem, replyOf, scripted, SimClient, SimServer, untilAborted, World } from "./world.js";

describe("how long a wait survives each class of error, with a TTL of 60 s", () => {
	const page = (status: number): SimResponse => ({ status, body: {} });
	for (const { what, isQueued, error, thrown, seconds } of [
		{ what: "a proxy's 404 at first contact", isQueued: false, error: page(404), thrown: RefusedError, seconds: 0 },
		{ what: "an auth error of a new call", isQueued: false, error: problem(401, "unauthorized"), thrown: RefusedError, seconds: 0 },
		{ what: "a proxy's 404", isQueued: true, error: page(404), thrown: UnavailableError, seconds: 60 },
		{ what: "an auth error", isQueued: true, error: problem(403, "forbidden"), thrown: RefusedError, seconds: 60 },
		{ what: "a proxy's 413", isQueued: true, error: page(413), thrown: RefusedError, seconds: 0 },
	]) {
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

	for (const code of ["share_used", "too_fast"]) {
		it(`an exceeded quota had no effect: ${code}`, async () => {
			const world = new World();
			const dd = new SimClient(world.platform(scripted(() => problem(429, code))));
			await assert.rejects(world.run(dd.tryLock("db")), { code: "unavailable" });
		});
	}

	// A last attempt that starts just before the deadline has too little time to show anything.
	for (const { deniedUntil, thrown } of [
		{ deniedUntil: 1, thrown: UnknownOutcomeError },
		{ deniedUntil: 27_000, thrown: UnknownOutcomeError },
		{ deniedUntil: 31_000, thrown: RefusedError },
	]) {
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

	it("a foreign 200 is neither a release nor an event stream", async () => {
		const world = new World();
		const server = new SimServer(world);
		server.mayExpire = true;
		const page: Network = (request, signal) =>
			request.method === "POST" ? perfect(server)(request, signal) : Promise.resolve(replyOf({ status: 200, body: { maintenance: true } }));
		const dd = new SimClient(world.platform(page));
		const lease = await world.run(dd.lock("db"));
		await assert.rejects(world.run(lease.release()), { name: "UnknownOutcomeError", message: /status 200.*application\/json/ });
		await assert.rejects(world.run(dd.watch().next()), { name: "UnavailableError", message: /status 200.*application\/json/ });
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
});

describe("outages end on time", () => {
	const down: Network = () => Promise.reject(new TransportError("", true, "closed"));
	const silent = scripted(() => undefined);
	const noLeader = scripted(() => problem(503, "unavailable"));
	const wrongScheme: Network = () => Promise.reject(new TransportError("", true, "plain"));

	const cases: { what: string; network: Network; wait: Duration; options?: ClientOptions; thrown?: string; atLeast: number; atMost: number }[] = [
		{ what: "a closed port fails a try at once", network: down, wait: "0s", atLeast: 0, atMost: 0 },
		{ what: "a closed port is retried during a wait", network: down, wait: "2s", atLeast: 1_000, atMost: 2_000 },
		{ what: "retryTimeout extends a try", network: down, wait: "0s", options: { retryTimeout: "20s" }, atLeast: 20_000, atMost: 20_000 },
		{ what: "retryTimeout does not extend a wait", network: down, wait: "2s", options: { retryTimeout: "20s" }, atLeast: 1_000, atMost: 2_000 },
		{ what: "silence fails a try after tryTimeout", network: silent, wait: "0s", thrown: "UnknownOutcomeError", atLeast: 1_000, atMost: 1_000 },
		{ what: "silence extends a wait by at most tryTimeout", network: silent, wait: "2s", thrown: "UnknownOutcomeError", atLeast: 2_000, atMost: 3_000 },
		{ what: "a try is retried briefly without a leader", network: noLeader, wait: "0s", atLeast: 500, atMost: 1_000 },
		{ what: "a wait is retried to its end without a leader", network: noLeader, wait: "2s", atLeast: 1_000, atMost: 2_000 },
		{ what: "a wrong scheme fails a wait at once", network: wrongScheme, wait: "1m", atLeast: 0, atMost: 0 },
	];
	for (const { what, network, wait, options, thrown = "UnavailableError", atLeast, atMost } of cases) {
		it(what, async () => {
			const world = new World();
			const dd = new SimClient(world.platform(network), { tryTimeout: "1s", ...options });
			await assert.rejects(world.run(dd.lock("db", { wait })), { name: thrown });
			assert.ok(world.now >= atLeast && world.now <= atMost, `took ${world.now} ms, want ${atLeast} to ${atMost}`);
		});
	}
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

	for (const { what, servers, outage } of [
		{ what: "silence", servers: ["http://a:1"], outage: silence },
		{ what: "silence, and an address that stays silent", servers: ["http://a:1", "http://b:1"], outage: silence },
		{ what: "errors", servers: ["http://a:1"], outage: scripted(() => problem(503, "unavailable")) },
	]) {
		it(`costs no lease: ${what}`, async () => {
			const { world, lease } = await lockBeforeOutage(servers, outage, 9_700); // of 11,380 ms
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

describe("a call whose connection dies during a system suspend", () => {
	it("succeeds on a new connection", async () => {
		const world = new World();
		const working = perfect(new SimServer(world));
		let attempts = 0;
		const network: Network = (request, signal) => (attempts++ === 0 ? untilAborted(signal) : working(request, signal));
		world.after(1, () => world.suspend(600_000));

		await assert.doesNotReject(world.run(new SimClient(world.platform(network)).lock("db")));
	});
});

describe("a call to a silent server, whose deadline passes while the event loop is blocked", () => {
	const BLOCK = 20_000;

	it("gives up a second later, and starts no attempt during that second", async () => {
		const world = new World();
		let lastAttemptAt = 0;
		const network = scripted(() => {
			lastAttemptAt = world.now;
			return undefined;
		});
		world.after(1, () => world.block(BLOCK));

		await assert.rejects(world.run(new SimClient(world.platform(network)).get("db")), UnavailableError);

		assert.equal(world.now, 1 + BLOCK + 1_000);
		assert.ok(lastAttemptAt <= 1 + BLOCK, `the last attempt was at ${String(lastAttemptAt)} ms`);
	});

	it("gives up even if the loop is blocked repeatedly", async () => {
		const world = new World();
		const network = scripted(() => undefined);
		const keepBlocking = () => {
			world.block(BLOCK);
			world.after(1, keepBlocking);
		};
		world.after(1, keepBlocking);

		await assert.rejects(world.run(new SimClient(world.platform(network)).get("db")), UnavailableError);

		assert.ok(world.now < 10 * BLOCK, `it took ${String(world.now)} ms`);
	});
});
