// Tests server, network and clock faults in virtual time.
import assert from "node:assert/strict";
import { describe, it } from "node:test";

import { HeldError, LeaseLostError, RefusedError, UnavailableError, UnknownOutcomeError } from "../src/errors.js";
import { upFor } from "../src/node/platform.js";
import { awakeOrAsleep, NoAnswer } from "../src/platform.js";
import { type Answer, type Network, perfect, refusal, replyOf, SimClient, SimServer, untilAborted, World } from "./world.js";

/** A network that responds with the result of `f`, or never if that is `undefined`. */
function by(f: (method: string, path: string, count: number) => Answer | undefined): Network {
	let count = 0;
	return (request, signal) => {
		request.leaves();
		const answer = f(request.method, new URL(request.url).pathname, ++count);
		return answer ? Promise.resolve(replyOf(answer)) : untilAborted(signal);
	};
}

function holder(server: SimServer, name = "db"): number | undefined {
	return server.locks.get(name)?.hold?.token;
}

describe("faults", () => {
	it("a server that is silent is left for another, with the same key", async () => {
		const world = new World();
		const server = new SimServer(world);
		const keys = new Set<string>();
		const network: Network = async (request, signal) => {
			if (request.method === "POST") keys.add((JSON.parse(request.body ?? "") as { key: string }).key);
			if (!request.url.startsWith("http://b")) {
				request.leaves();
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

	it("the error names what went wrong, and not that the last attempt was cut off", async () => {
		const world = new World();
		const network: Network = async (request, signal) => {
			request.leaves();
			if (world.now < 900) throw new NoAnswer("refused by the browser");
			return untilAborted(signal);
		};
		const dd = new SimClient(world.platform(network), { patience: "1s" });
		await assert.rejects(world.run(dd.get("db")), /refused by the browser/);
		assert.equal(world.now, 1_000);
	});

	it("an answer that is lost costs time, and nothing else", async () => {
		const world = new World();
		const server = new SimServer(world);
		let lost = 0;
		const network: Network = async (request, signal) => {
			const reply = await perfect(server)(request, signal);
			if (lost++ % 2 === 0) throw new NoAnswer("connection reset");
			return reply;
		};
		const dd = new SimClient(world.platform(network));
		for (let token = 1; token <= 5; token++) {
			const lease = await world.run(dd.lock("db"));
			assert.equal(lease.token, token, "no grant was left behind");
			await world.run(lease.release());
		}
	});

	it("an acquire that is aborted is given back, though its release comes first", async () => {
		const world = new World();
		const server = new SimServer(world);
		const network: Network = async (request, signal) => {
			request.leaves();
			// The acquire takes two seconds to arrive, and arrives even if the client aborts it.
			if (request.method === "POST") await world.sleep(2_000);
			return Promise.race([server.handle(request).then(replyOf), untilAborted(signal)]);
		};
		const dd = new SimClient(world.platform(network));
		const stop = new AbortController();
		const acquired = dd.lock("db", { signal: stop.signal });
		world.after(10, () => stop.abort(new Error("enough")));
		await assert.rejects(world.run(acquired), /enough/);
		assert.ok(world.now < 20, "it ends at once");
		await world.run(world.sleep(2_500));
		assert.equal(holder(server), undefined);
		assert.equal((await world.run(dd.lock("db"))).token, 2, "there was a grant, and it was given back");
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

	it("a long wait keeps its place, and its end is no error of the network", async () => {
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
		assert.ok(places.length > 10 && places.every((place) => place === 1));
	});

	it("a lease ends here before it can end on the server, and says why", async () => {
		const world = new World();
		const server = new SimServer(world, 1.009);
		let isCut = false;
		const dd = new SimClient(world.platform((request, signal) => (isCut ? untilAborted(signal) : perfect(server)(request, signal))));
		const lease = await world.run(dd.lock("db", { ttl: "10s" }));
		let lostAt = 0;
		lease.signal.addEventListener("abort", () => (lostAt = world.now));
		isCut = true;
		const why = await world.run(lease.over());
		assert.ok(why instanceof LeaseLostError);
		assert.equal(why.code, "lease_expired");
		assert.match(why.message, /lock "db".*not renewed in time/);
		assert.equal(holder(server), 1, "it is still held on the server");
		assert.ok(lostAt > 9_000, "and not for longer than need be");
		assert.throws(() => lease.check(), why);
		assert.equal(lease.remainingMs, 0);
		isCut = false;
		await assert.rejects(world.run(lease.release()), why);
		assert.ok(!lease.held, "it does not come back");
	});

	it("time that the machine slept counts", async () => {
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

	it("a clock of two counts sleep, and no setting of the time of day back", () => {
		let [monotonic, other] = [0, 1e12];
		const now = awakeOrAsleep(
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

	it("the system is asked for how long it is up only when the clocks part", (t) => {
		let [monotonic, calendar, up, asked] = [0, 1e12, 5, 0];
		t.mock.method(performance, "now", () => monotonic);
		t.mock.method(Date, "now", () => calendar);
		const now = upFor(() => (asked++, up));
		const pass = (ms: number, asleep = 0) => {
			monotonic += ms;
			calendar += ms + asleep;
			up += (ms + asleep) / 1_000;
			return Math.round(now());
		};
		now();
		assert.deepEqual([pass(1_000), pass(500), asked], [6_000, 6_500, 1]);
		assert.deepEqual([pass(0, 60_000), pass(10), asked], [66_500, 66_510, 2]);
		calendar -= 3_600_000; // the wall clock is set back
		assert.deepEqual([pass(10), asked], [66_520, 3]);
	});

	it("a ttl of months overflows no timer", async () => {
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
		assert.equal(requests, 2, "one renewal, by which the server knows that its grant was heard of");
	});

	it("a server that says that the lease is gone is believed at once", async () => {
		const world = new World();
		const network = by((method, path) => {
			if (path.endsWith("/renew")) return refusal(409, "broken", { by: "ops", reason: "it hangs", detail: "ops broke the hold: it hangs." });
			return method === "POST" ? { status: 200, body: {} } : refusal(404, "not_held");
		});
		const withKey: Network = async (request, signal) => {
			const key = (JSON.parse(request.body ?? "{}") as { key?: string }).key;
			if (!request.url.endsWith("/renew") && request.method === "POST") {
				request.leaves();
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

	it("a lock that is handed over is not lost, though a renewal finds it gone", async () => {
		const world = new World();
		const network: Network = async (request) => {
			request.leaves();
			if (request.url.endsWith("/renew")) return replyOf(refusal(404, "not_held"));
			// renewals happen meanwhile
			if (request.url.endsWith("/handover")) await world.sleep(15_000);
			const { key } = JSON.parse(request.body ?? "{}") as { key?: string };
			return replyOf({ status: 200, body: { key, token: 7, ttl: 30, expires_in: 30 } });
		};
		const dd = new SimClient(world.platform(network), { tryTimeout: "20s", patience: "20s" });
		const lease = await world.run(dd.lock("db"));
		await world.run(lease.handOver("next"));
		assert.equal((lease.signal.reason as { code: string }).code, "lease_released");
	});

	it("what was used may be refused, but not the release", async () => {
		const world = new World();
		const server = new SimServer(world);
		const network: Network = async (request, signal) => {
			if (request.url.includes("?used=")) return replyOf(refusal(400, "invalid_parameter"));
			const reply = await perfect(server)(request, signal);
			return { ...reply, text: async () => (await reply.text()).replace("{", '{"per":60,') };
		};
		const dd = new SimClient(world.platform(network));
		const lease = await world.run(dd.lock("db"));
		lease.used(1);
		await world.run(lease.release());
		assert.equal(holder(server), undefined);
	});

	it("a grant that ends before its answer comes is no lease that was lost", async () => {
		const world = new World();
		const server = new SimServer(world);
		const network: Network = async (request, signal) => {
			const reply = await perfect(server)(request, signal);
			if (!request.url.endsWith("/renew")) await world.sleep(20);
			return reply;
		};
		const dd = new SimClient(world.platform(network));
		for (const wait of ["0s", "1m"] as const) {
			await assert.rejects(world.run(dd.lock("db", { ttl: "10ms", wait })), { name: "UnavailableError", message: /too long to answer for so short a ttl/ });
		}
		assert.ok(world.now < 1_000);
	});

	it("the next one tries a new task whose first attempt has failed, however late it is", async () => {
		for (const [attempt, startWithin] of [[1], [2], [2, "1m"]] as const) {
			const world = new World();
			let isNew = true;
			const network: Network = (request) => {
				request.leaves();
				const { key } = JSON.parse(request.body ?? "{}") as { key?: string };
				const claim = { key, status: "claimed", attempt, token: 2, ttl: 30, expires_in: 30, slot: { start: "2026-01-01T02:30:00Z" } };
				const task = { status: "running", since: "2026-01-01T02:31:05Z" };
				if (request.method === "POST") return Promise.resolve(replyOf({ status: 200, body: claim }));
				const answer = isNew && !startWithin ? refusal(404, "no_task") : { status: 200, body: task };
				isNew = false;
				return Promise.resolve(replyOf(answer));
			};
			const options = { cron: "30 2 * * *", ...(startWithin && { startWithin }) };
			const done = await world.run(new SimClient(world.platform(network)).once("nightly", () => 1, options));
			assert.equal(done.mine, attempt === 2 && !startWithin);
		}
	});

	it("a task with a schedule that does not wait does not wait for a server either", async () => {
		const world = new World();
		const refuse: Network = () => Promise.reject(new NoAnswer("connection refused", true));
		const task = new SimClient(world.platform(refuse)).once("nightly", () => 1, { cron: "30 2 * * *", wait: "0s" });
		await assert.rejects(world.run(task), UnavailableError);
		assert.ok(world.now < 100, `it took ${String(world.now)} ms`);
	});

	it("errors are as certain as they say", async () => {
		const world = new World();
		const refuse: Network = () => Promise.reject(new NoAnswer("connection refused", true));
		await assert.rejects(world.run(new SimClient(world.platform(refuse)).lock("db")), (error) => {
			assert.ok(error instanceof UnavailableError && !(error instanceof UnknownOutcomeError));
			assert.match(error.message, /lock "db".*connection refused/);
			return true;
		});
		assert.ok(world.now >= 15_000 && world.now < 17_000, "the patience, and a slice of the wait");
		const silent = new SimClient(world.platform(by(() => undefined)));
		await assert.rejects(world.run(silent.lock("db")), UnknownOutcomeError);
		const busy = new SimClient(world.platform(by(() => refusal(429, "overloaded"))));
		await assert.rejects(world.run(busy.lock("db")), (error) => !(error instanceof UnknownOutcomeError) && error instanceof UnavailableError);
	});

	it("what the server has decided is not asked again", async () => {
		const world = new World();
		let requests = 0;
		const network = by((_, __, count) => {
			requests = count;
			return refusal(401, "unauthorized", { detail: "The API key is missing." });
		});
		await assert.rejects(world.run(new SimClient(world.platform(network)).lock("db")), (error) => {
			assert.ok(error instanceof RefusedError);
			assert.equal(error.code, "unauthorized");
			assert.match(error.message, /lock "db": The API key is missing/);
			return true;
		});
		assert.equal(requests, 1);
	});

	it("an answer that is none of ours counts as none", async () => {
		const world = new World();
		const server = new SimServer(world);
		let count = 0;
		const network: Network = (request, signal) => {
			if (count++ > 0) return perfect(server)(request, signal);
			return Promise.resolve({ ...replyOf({ status: 200, body: {} }), text: () => Promise.resolve("<html>Please sign in</html>") });
		};
		assert.equal((await world.run(new SimClient(world.platform(network)).lock("db"))).token, 1);
	});

	it("a margin must leave something of the ttl", async () => {
		const world = new World();
		const server = new SimServer(world);
		const dd = new SimClient(world.platform(perfect(server)), { margin: "5s" });
		await assert.rejects(world.run(dd.lock("db", { ttl: "10s" })), /margin/);
		await world.run(world.sleep(1));
		assert.equal(holder(server), undefined);
	});

	it("a closed client ends its leases here, and lets go of nothing", async () => {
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
