// Tests what a connection queue does to a call, in virtual time. Here the test moves the queue.
import assert from "node:assert/strict";
import { beforeEach, describe, it } from "node:test";

import type { ClientOptions } from "../src/client.js";
import type { ExitCleanup, Lane, WireRequest } from "../src/transport/platform.js";
import { ClosedError, LeaseLostError } from "../src/values/errors.js";
import { replyOf, SimClient, World } from "./world.js";

const NEW_CALLS: Lane[] = ["other", "new waiter"];
const QUEUE_TIMEOUT = `lock "x": the call waited too long in this client's connection queue for https://a:1; make fewer concurrent calls`;

let world: World;
/** The lanes in which a request has to queue. */
let fullLanes: Lane[];
/** The time at which the queue stops moving. */
let progressEnds: number;
/** The address of each queued request, by the function that starts it. */
let queued: Map<() => void, string>;
let lanes: Lane[];
/** How many acquires get a queue position before one is granted. */
let polls: number;
let responseTime: number;
/** The error code with which releases are rejected, if they are. */
let releaseError: string;
let sent: WireRequest[];
let closed: string[];
let atExit: ExitCleanup | undefined;

beforeEach(() => {
	world = new World();
	fullLanes = NEW_CALLS;
	progressEnds = Infinity;
	queued = new Map();
	lanes = [];
	polls = 0;
	responseTime = 0;
	releaseError = "";
	sent = [];
	closed = [];
	atExit = undefined;
});

function client(options: ClientOptions = {}): SimClient {
	const platform = world.platform(async (request) => {
		request.onSend();
		if (request.method !== "GET") sent.push(request);

		const { key, wait } = JSON.parse(request.body ?? "{}") as { key?: string; wait?: number };
		const waiting = wait !== undefined && polls-- > 0;
		const body = { key, waiting, token: 1, ttl: 30, expires_in: 30, released: true, status: "claimed" };
		if (responseTime > 0) await world.sleep(responseTime);
		if (releaseError && request.method === "DELETE") return replyOf({ status: 409, body: { code: releaseError } });
		return replyOf({ status: 200, body });
	});

	platform.random = () => 0;
	platform.closeIdle = (base) => void closed.push(base);
	platform.enqueue = (base, lane, start) => {
		lanes.push(lane);
		if (!fullLanes.includes(lane)) return undefined;

		queued.set(start, base);
		return { lastProgress: () => Math.min(world.now, progressEnds), cancel: () => void queued.delete(start) };
	};
	platform.onAbruptExit = (cleanup) => {
		atExit = cleanup;
		return () => (atExit = undefined);
	};
	return new SimClient(platform, options, ["https://a:1", "https://b:1"]);
}

const pass = (ms: number) => world.run(world.sleep(ms));
const lineOf = (request?: WireRequest) => `${request?.method ?? ""} ${request?.url ?? ""}`;
const exitRequests = () => atExit?.requests().map(([first]) => lineOf(first));

function startAll(): void {
	for (const start of [...queued.keys()]) start();
}

describe("the lanes of", () => {
	const cases: [what: string, call: (dd: SimClient) => Promise<unknown>, expected: Lane[]][] = [
		["a try-lock", (dd) => dd.tryLock("x"), ["other"]],
		["a wait of one try timeout", (dd) => dd.lock("x", { wait: "3s" }), ["other", "established"]],
		["a longer wait", (dd) => dd.lock("x", { wait: "4s" }), ["new waiter", "established"]],
		["a lock that is held for 11 s", (dd) => dd.withLock("x", () => world.sleep(11_000)), ["new waiter", "established", "renewal", "release"]],
		["a task", (dd) => dd.once("x", (claim) => claim.progress("half")), ["new waiter", "established", "renewal", "release"]],
	];

	for (const [what, call, expected] of cases) {
		it(what, async () => {
			fullLanes = [];
			polls = 1;
			await world.run(call(client()));
			assert.deepEqual(lanes, expected);
		});
	}
});

describe("a moving queue", () => {
	it("causes no failover, and closes no connection", async () => {
		const lease = client().tryLock("x");
		await pass(17_000);
		assert.deepEqual([[...queued.values()], closed], [["https://a:1"], []]);

		startAll();
		assert.ok(await world.run(lease));
		assert.equal(sent.length, 1);
	});

	it("leaves a lease its TTL from when the request was sent", async () => {
		const acquired = client().lock("x");
		await pass(10_000);
		startAll();
		world.block(1_000); // the response is read this much later

		const lease = await world.run(acquired);
		assert.equal(lease.remainingMs, 30_000 * 0.99 - 500 - 1_000);
	});
});

describe("a queue that stops", () => {
	for (const silentFrom of [0, 10_000]) {
		it(`after ${silentFrom} ms fails a try-lock one try timeout later, as an outage`, async () => {
			progressEnds = silentFrom;
			await assert.rejects(world.run(client().tryLock("x")), { code: "unavailable", message: /no server is available: timed out/ });
			assert.deepEqual([world.now, queued.size, sent], [silentFrom + 3_000, 0, []]);
		});
	}

	it("gives a call no credit for its progress before that call", async () => {
		await pass(10_000);
		progressEnds = 5_000;
		await assert.rejects(world.run(client().tryLock("x")), { message: /no server is available: timed out/ });
		assert.equal(world.now, 13_000);
	});

	it("makes the call try another address too, until there is a response", async () => {
		progressEnds = 0;
		const lease = client().tryLock("x");
		await pass(1_600);
		assert.deepEqual([...queued.values()], ["https://a:1", "https://b:1"]);

		[...queued.keys()][1]?.();
		assert.ok(await world.run(lease));
		assert.deepEqual([queued.size, sent.map(lineOf)], [0, ["POST https://b:1/v1/locks/x"]]);
	});

	it("fails a release five seconds later", async () => {
		fullLanes = ["release"];
		progressEnds = 20_000;
		const lease = await world.run(client().lock("x"));

		await assert.rejects(world.run(lease.release()), { code: "unknown", message: /timed out/ });
		assert.deepEqual([world.now, queued.size, atExit], [25_000, 0, undefined]);
	});

	for (const [what, call] of Object.entries({ lock: () => client().lock("x"), task: () => client().once("x", () => 1) })) {
		it(`ends an unlimited wait for a ${what}, however long it has moved`, async () => {
			progressEnds = 100_000;
			await assert.rejects(world.run<unknown>(call()), { code: "unavailable", message: /no server is available: timed out/ });
			assert.deepEqual([world.now, queued.size, sent], [116_000, 0, []]);
		});
	}
});

describe("the queue deadline", () => {
	for (const [what, ms, call] of [
		["a try-lock", 18_000, () => client().tryLock("x")],
		["a wait of 1 s", 6_000, () => client().lock("x", { wait: "1s" })],
		["a wait of 10 s", 13_000, () => client().lock("x", { wait: "10s" })],
		["a wait of 60 s", 63_000, () => client().lock("x", { wait: "60s" })],
		["a try-lock with a retry timeout of 2 s", 5_000, () => client({ retryTimeout: "2s" }).tryLock("x")],
		["a wait with a retry timeout of 2 s and a poll of 1 s", 6_000, () => client({ retryTimeout: "2s" }).lock("x")],
	] as const) {
		it(`of ${what} is at ${ms} ms, and its error names the queue`, async () => {
			await assert.rejects(world.run<unknown>(call()), { name: "UnavailableError", code: "unavailable", message: QUEUE_TIMEOUT });
			assert.deepEqual([world.now, queued.size, sent, closed], [ms, 0, [], []]);
		});
	}

	it("gives the queue another chance after a blocked event loop", async () => {
		const lease = client().tryLock("x");
		await pass(17_000);
		world.block(5_000);

		world.after(10, startAll);
		assert.ok(await world.run(lease));
	});

	it("still applies at one address after the call has left the queue of another", async () => {
		progressEnds = 0;
		const lease = client().tryLock("x");
		await pass(1_600);

		progressEnds = Infinity;
		responseTime = 60_000;
		[...queued.keys()][1]?.();
		await assert.rejects(world.run(lease), { message: /connection queue/ });
		assert.equal(world.now, 18_000);
	});

	it("does not end a call that has left the queue", async () => {
		const lease = client().tryLock("x");
		await pass(17_900);

		responseTime = 500;
		startAll();
		assert.ok(await world.run(lease));
		assert.ok(world.now > 18_000);
	});
});

describe("a queued acquire", () => {
	it("leaves the queue when its signal aborts, and needs no release", async () => {
		const controller = new AbortController();
		world.after(100, () => controller.abort());

		await assert.rejects(world.run(client().lock("x", { signal: controller.signal })), { name: "AbortError" });
		assert.deepEqual([world.now, queued.size, sent], [100, 0, []]);
	});

	it("leaves the queue at a close", async () => {
		const dd = client();
		const ended = assert.rejects(dd.lock("x"), ClosedError);

		await world.run(Promise.all([dd.close(), ended]));
		assert.deepEqual([queued.size, sent], [0, []]);
	});

	it("gets its session's sequence number when it leaves the queue", async () => {
		fullLanes = [];
		const session = await world.run(client().session());
		const first = await world.run(session.lock("x"));

		fullLanes = NEW_CALLS;
		const second = session.lock("y");
		await world.run(first.release());
		startAll();
		await world.run(second);
		assert.deepEqual(sent.slice(1).map(({ headers }) => headers["Idempotency-Key"]), ["1", "2", "3"]);
	});

	it("keeps its sequence number at another address", async () => {
		fullLanes = [];
		const session = await world.run(client().session());

		responseTime = 5_000;
		await world.run(session.lock("x"));
		const acquires = sent.filter(({ url }) => url.endsWith("/locks/x"));
		assert.deepEqual(acquires.map(({ headers }) => headers["Idempotency-Key"]), ["1", "1"]);
	});
});

describe("a release that finds no lease", () => {
	/** Releases after `ms` in the queue, and gets this error code. The TTL is 30 s. */
	function release(held: { release(): Promise<void> }, ms: number, code: string): Promise<void> {
		fullLanes = ["release"];
		releaseError = code;
		world.after(ms, startAll);
		return world.run(held.release());
	}

	beforeEach(() => void (fullLanes = []));

	it("succeeds if the lease has expired while the release was queued", async () => {
		await release(await world.run(client().lock("x")), 31_000, "not_held");
		assert.equal(lineOf(sent.at(-1)), "DELETE https://a:1/v1/locks/x");
	});

	it("reports a loss if the lease cannot have expired yet", async () => {
		const lease = await world.run(client().lock("x"));
		await assert.rejects(release(lease, 10_000, "not_held"), LeaseLostError);
	});

	it("reports a loss if an operator has broken the lease", async () => {
		const lease = await world.run(client().lock("x"));
		await assert.rejects(release(lease, 31_000, "broken"), LeaseLostError);
	});

	it("reports a loss if a session was still renewing the lease", async () => {
		const session = await world.run(client().session());
		const lease = await world.run(session.lock("x"));
		await assert.rejects(release(lease, 31_000, "not_held"), LeaseLostError);
	});

	it("reports a loss if the lease had ended before its release", async () => {
		const dd = client();
		const lease = await world.run(dd.lock("x"));
		await world.run(dd.close());
		await assert.rejects(release(lease, 31_000, "not_held"), LeaseLostError);
	});

	it("reports a loss if the release was not queued", async () => {
		const lease = await world.run(client().lock("x"));
		releaseError = "not_held";
		const released = lease.release();
		world.block(31_000);
		await assert.rejects(world.run(released), LeaseLostError);
	});
});

for (const { what, line, run } of [
	{
		what: "release",
		line: "DELETE https://a:1/v1/locks/x",
		run: (dd: SimClient, options = {}) => dd.withLock("x", () => undefined, options),
	},
	{
		what: "report",
		line: "POST https://a:1/v1/tasks/x/complete",
		run: (dd: SimClient, options = {}) => dd.once("x", () => 1, options),
	},
]) {
	describe(`a queued ${what}`, () => {
		beforeEach(() => void (fullLanes = ["release"]));

		it("stays for as long as the queue moves", async () => {
			const done = run(client({ retryTimeout: "2s" }));
			await pass(20_000);

			startAll();
			await world.run<unknown>(done);
			assert.equal(lineOf(sent.at(-1)), line);
		});

		it("stays when its caller's signal aborts", async () => {
			const controller = new AbortController();
			const done = run(client(), { signal: controller.signal });
			await pass(1);
			controller.abort();
			await pass(1);

			startAll();
			await world.run<unknown>(done);
			assert.equal(lineOf(sent.at(-1)), line);
		});

		it("is all that an exit sends", async () => {
			void run(client());
			await pass(1);
			assert.deepEqual(exitRequests(), [line]);
		});

		it("leaves nothing for an exit or a close once it has a response", async () => {
			const dd = client();
			const done = run(dd);
			await pass(1);
			startAll();
			await world.run<unknown>(done);
			assert.equal(atExit, undefined);

			fullLanes = [];
			await world.run(dd.close());
			assert.equal(sent.length, 2);
		});

		it("is sent only once at an exit, although it has queued for two addresses", async () => {
			progressEnds = 0;
			void run(client());
			await pass(3_100);
			assert.ok(queued.size > 1);
			assert.equal(exitRequests()?.length, 1);
		});

		it("is sent before a close ends", async () => {
			const dd = client();
			const done = Promise.allSettled([run(dd)]);
			await pass(1);

			world.after(20_000, startAll);
			await world.run(dd.close());
			assert.deepEqual(sent.slice(1).map(lineOf), [line]);
			await done;
		});
	});
}
