// Tests the keeper's rules in docs/contribute/client-rules.md, in virtual time.
import assert from "node:assert/strict";
import { beforeEach, describe, it } from "node:test";

import type { Delegate } from "../src/keeper/delegation.js";
import type { News } from "../src/keeper/renewable.js";
import type { RenewingCore } from "../src/keeper/renewing-core.js";
import type { Subject } from "../src/keeper/subject.js";
import { NEVER } from "../src/keeper/timing.js";
import type { Lease } from "../src/locks/lease.js";
import { ThreadHealth } from "../src/node/keeper/health.js";
import { LeaseRecord } from "../src/node/keeper/records.js";
import { TransportError } from "../src/transport/platform.js";
import { type Network, problem, replyOf, SimClient, type SimResponse, subjectsOf, untilAborted, World } from "./world.js";

/** A request of the keeper. */
interface Sent {
	readonly at: number;
	readonly node: string;
	readonly names: readonly string[];
	readonly size: number;
	abortedAt?: number;
}

/** A response, or `undefined` for silence. */
type Respond = (sent: Sent) => Promise<SimResponse | undefined> | SimResponse | undefined;

let world: World;
let sent: Sent[];
let respond: Respond;
/** Whether a request of the keeper gets a connection, or waits for one for ever. */
let connects: boolean;
/** The nodes whose idle connections have been closed. */
let closed: string[];
let warnings: string[];
/** The TTL of each lock or session, in seconds. */
let ttls: Map<string, number>;
/** Responds to the listing of a session. */
let list: () => Promise<object>;

beforeEach(() => {
	world = new World();
	[sent, closed, warnings, ttls] = [[], [], [], new Map<string, number>()];
	respond = renew;
	connects = true;
});

/** Renews a lease, unless its name starts with an error code. */
function resultOf(name: string): object {
	const [code] = /^(broken|forbidden)/.exec(name) ?? [];
	return code ? problem(409, code).body : success(name);
}

const success = (name: string) => ({ status: 200, expires_in: ttls.get(name) });
const results = (list: readonly object[]): SimResponse => ({ status: 200, body: { results: list } });
const renew = ({ names }: Sent) => results(names.map(resultOf));
const silence = () => undefined;
const renewAfter = (ms: number) => (request: Sent) => world.sleep(ms).then(() => renew(request));

function nameOf(subject: Subject): string {
	if ("session" in subject) return subject.session;
	return "lock" in subject ? subject.lock : subject.task;
}

const network: Network = async (request, signal) => {
	const { hostname, pathname } = new URL(request.url);
	if (pathname === "/v1/renew") {
		const one: Sent = { at: world.now, node: hostname, names: subjectsOf(request).map(nameOf), size: Buffer.byteLength(request.body ?? "") };
		sent.push(one);
		signal.addEventListener("abort", () => (one.abortedAt = world.now));

		if (!connects) return untilAborted(signal);

		const pending = respond(one); // it throws if there is no connection
		request.onSend();
		const response = await pending;
		return response ? replyOf(response) : untilAborted(signal);
	}

	if (pathname.endsWith("/kept/renew")) return replyOf({ status: 200, body: { token: 1, ttl: 30, expires_in: 30 } });
	if (pathname.endsWith("/renew")) return replyOf(problem(409, "broken"));
	if (pathname.startsWith("/v1/sessions/")) return replyOf({ status: 200, body: await list() });

	const { key, id, ttl = 30 } = JSON.parse(request.body ?? "{}") as { key?: string; id?: string; ttl?: number };
	if (request.method === "POST") ttls.set(id ?? decodeURIComponent(pathname.replace("/v1/locks/", "")), ttl);
	return replyOf({ status: 200, body: { key, token: 1, ttl, expires_in: ttl, released: true, cluster_id: "sim" } });
};

/** Returns a client without jitter, which starts at the first node. Its try timeout is 3 s. */
function newClient(nodes = ["a"], delegate?: Delegate): SimClient {
	const platform = { ...world.platform(network), send: network, random: () => 0, closeIdle: (base: string) => void closed.push(new URL(base).hostname) };
	const log = { debug: () => undefined, warn: (line: string) => void warnings.push(line) };
	return new SimClient(platform, { log }, nodes.map((node) => `http://${node}:1`), delegate && (() => delegate));
}

const lock = (dd: SimClient, name: string, seconds: number): Promise<Lease> => world.run(dd.lock(name, { ttl: `${seconds}s` }));
const until = (time: number) => world.run(world.sleep(time - world.now));
const times = () => sent.map(({ at }) => Math.round(at));
const nodes = () => sent.map(({ node }) => node).join("");

describe("when leases are sent", () => {
	it("after each third of the TTL, and first within 10 s", async () => {
		await lock(newClient(), "x", 60);
		await until(55_000);
		assert.deepEqual(times(), [10_000, 30_000, 50_000]);
	});

	it("together, if they have waited three quarters of their pause, and the most urgent first", async () => {
		const dd = newClient();
		await lock(dd, "soon", 30);
		await lock(dd, "due", 24);
		await until(3_000);
		await lock(dd, "later", 30);

		await until(8_001);

		assert.deepEqual(sent.map(({ names }) => names), [["due", "soon"]]);
	});

	it("in requests of at most 32 KiB, all at once", async () => {
		const dd = newClient();
		await world.run(Promise.all(Array.from({ length: 200 }, (_, i) => dd.lock(`${i}${"€".repeat(100)}`))));

		await until(10_001);

		assert.deepEqual(times(), [10_000, 10_000, 10_000]);
		assert.equal(new Set(sent.flatMap(({ names }) => names)).size, 200);
		assert.ok(sent.every(({ size }) => size <= 32 << 10));
	});

	it("again after their patience, while the earlier requests stay open", async () => {
		respond = silence;
		const lease = await lock(newClient(), "x", 30);

		await world.run(lease.over());
		await until(60_000);

		assert.deepEqual(times(), [10_000, 13_000, 16_000, 19_000, 21_550, 23_463, 24_963, 26_463, 27_963]);
		assert.deepEqual(sent.map(({ abortedAt }) => abortedAt), [29_200, 28_000, 29_200, 29_200, 29_200, 29_200, 29_200, 29_463, 30_963]);
	});

	it("after 25 ms if a request fails, even if they had joined it early, and then ever later", async () => {
		respond = () => problem(503, "unavailable");
		const dd = newClient();
		await lock(dd, "early", 30);
		await lock(dd, "due", 24);

		await until(13_000);

		assert.deepEqual(times().map((at) => at - 8_000), [0, 25, 75, 175, 375, 775, 1_575, 3_075, 4_575]);
		assert.ok(sent.every(({ names }) => names.length === 2));
	});

	it("as soon after several failed requests as after one", async () => {
		respond = () => problem(503, "unavailable");
		const dd = newClient();
		await world.run(Promise.all(Array.from({ length: 200 }, (_, i) => dd.lock(`${i}${"x".repeat(300)}`))));

		await until(10_100);

		assert.deepEqual([...new Set(times())], [10_000, 10_025, 10_075]);
	});

	it("within a second after a system suspend", async () => {
		await lock(newClient(), "x", 3_600);
		await until(20_500);
		world.suspend(3_000_000);

		await until(world.now + 1_001);

		assert.equal(sent.length, 2);
	});

	it("never after a release, which leaves their request open, or after a close, which ends it", async () => {
		respond = silence;
		const dd = newClient();
		const released = await lock(dd, "released", 30);
		await lock(dd, "other", 30);
		await until(11_000);

		await world.run(released.release());
		await until(14_000);
		await world.run(dd.close());
		await until(60_000);

		assert.deepEqual(sent.map(({ names, abortedAt }) => [names, abortedAt]), [[["released", "other"], 14_000], [["other"], 14_000]]);
	});

	// Each round has five requests. The last two numbers bound when the leases of the fifth are sent again.
	for (const [what, ttl, responses, earliest, latest] of [
		["a slow node", 30, [2_000, 4_000, 6_000, 8_000, 8_500], 9_000, 10_000],
		["a dead connection", 30, [1_000, 1_000, 2_000, 2_000], 5_000, 5_000],
		["a node that freezes", 30, [2_000], 5_000, 5_000],
		["a deadline that nears", 12, [1_000, 2_800], 3_200, 3_900],
		["a short lease", 6, [500], 800, 1_000],
	] as const) {
		it(`again a patience after their round's last progress, if they have the time: ${what}`, async () => {
			respond = (request) => {
				const delay = responses[sent.length - 1];
				return delay === undefined ? undefined : renewAfter(delay)(request);
			};
			const dd = newClient();
			await world.run(Promise.all(Array.from({ length: 320 }, (_, i) => dd.lock(`${i}`.padStart(400, "0"), { ttl: `${ttl}s` }))));

			await until(ttl * 750);

			const [last, ...later] = sent.slice(4);
			const again = later.find(({ names }) => names.some((name) => name === last?.names[0]));
			assert.ok(last && again);
			assert.ok(again.at - last.at >= earliest && again.at - last.at <= latest, `after ${again.at - last.at} ms`);
		});
	}

	it("beside 32 open requests of earlier rounds, only for their patience", async () => {
		respond = silence;
		const dd = newClient();
		await world.run(Promise.all(Array.from({ length: 800 }, (_, i) => dd.lock(`${i}${"x".repeat(400)}`, { ttl: "1h" }))));

		await until(23_000);

		const firstEnded = sent.findIndex(({ abortedAt }) => abortedAt !== undefined);
		assert.deepEqual([firstEnded, sent[firstEnded]?.at, sent[firstEnded]?.abortedAt], [36, 19_000, 22_000]);
	});
});

it("a lease's signal aborts at its deadline, although a system suspend has delayed the timers", async () => {
	respond = silence;
	const lease = await lock(newClient(), "x", 30);
	world.suspend(28_100);

	await world.run(lease.over());

	assert.equal(world.now, 29_200);
});

describe("what a response does", () => {
	it("renews a long lease, although it is too late for a short one", async () => {
		const dd = newClient();
		const long = await lock(dd, "long", 30);
		await until(8_000);
		const short = await lock(dd, "short", 3);
		respond = (request) => (sent.length === 1 ? renewAfter(3_500)(request) : undefined);

		await until(20_000);

		assert.deepEqual([sent[0]?.names, short.held, long.remainingMs], [["short", "long"], false, 9_000 + 29_200 - 20_000]);
	});

	it("renews a lease after six try timeouts, although an earlier request was swallowed", async () => {
		respond = (request) => (sent.length === 1 ? undefined : renew(request));
		const dd = newClient();
		await lock(dd, "long", 3600);
		await until(60_000);
		const short = await lock(dd, "short", 60);
		respond = renewAfter(18_000);

		await until(600_000);

		assert.deepEqual([short.held, sent[0]?.abortedAt], [true, 25_000]);
	});

	it("ends a request that is still connecting with the last lease, because it would delay an exit", async () => {
		const dd = newClient();
		const leases = [await lock(dd, "x", 30), await lock(dd, "y", 30)];
		connects = false;
		await until(11_000);

		for (const lease of leases) {
			await world.run(lease.release());
			await world.run(world.sleep(500));
		}

		assert.deepEqual(sent.map(({ abortedAt }) => abortedAt), [11_500]);
	});

	it("ends only the leases whose own results say so", async () => {
		const dd = newClient();
		const leases: Lease[] = [];
		for (const name of ["broken 1", "forbidden 1", "fine", "broken 2", "forbidden 2"]) leases.push(await lock(dd, name, 30));

		await until(12_000);

		assert.deepEqual(leases.map((lease) => lease.held), [false, true, true, false, true]);
		assert.deepEqual(sent.slice(1).map(({ at, names }) => [at, names]), [[11_500, ["forbidden 1", "forbidden 2"]]]);
	});

	for (const [what, response, warns] of [
		["a loss code for the whole request", problem(404, "not_held"), true],
		["a server without the route", problem(404, "not_found"), true],
		["too few results", results([]), true],
		["too many results", results([{ status: 200, expires_in: 30 }, { status: 200, expires_in: 30 }]), true],
		["a result without a status", results([{ expires_in: 30 }]), false],
		["a result without time", results([{ status: 200, expires_in: 0 }]), false],
		["an overload", problem(503, "overloaded"), false],
	] as const) {
		it(`neither renews nor ends a lease after ${what}`, async () => {
			respond = () => response;
			const lease = await lock(newClient(), "x", 30);

			await until(20_000);

			assert.equal(lease.remainingMs, 9_200);
			assert.ok(sent.length > 5);
			assert.deepEqual(warnings.map((line) => /http:\/\/a:1.*POST \/v1\/renew/.test(line)), warns ? [true] : []);
		});
	}

	it("does not withdraw a request to release that a newer response has shown", async () => {
		const owners: string[] = [];
		const lease = await world.run(newClient().lock("x", { onAsked: ({ owner }) => owners.push(owner) }));
		respond = (request) => (sent.length === 1 ? renewAfter(4_000)(request) : results([{ ...success("x"), asked: { owner: "ann" } }]));

		await until(15_000);
		assert.equal(lease.asked?.owner, "ann");
		await until(25_000);
		assert.deepEqual(owners, ["ann"]);
	});

	it("explains an expiry better than later timeouts do", async () => {
		respond = () => (sent.length === 1 ? problem(401, "unauthorized", { detail: "Wrong key." }) : undefined);
		const dd = newClient();

		for (const lease of [await lock(dd, "x", 30), await lock(dd, "y", 31)]) {
			assert.match((await world.run(lease.over())).message, /The last error was: http:\/\/a:1: Wrong key\.$/);
		}
	});
});

describe("the keeper's node", () => {
	const refuse = () => {
		throw new TransportError("refused", true, "closed");
	};

	for (const [what, failure, closes] of [
		["silence", silence, true],
		["a final error", () => problem(404, "not_found"), true],
		["a temporary error", () => problem(503, "overloaded"), false],
		["a refused connection", refuse, false],
	] as const) {
		it(`is left after ${what}, ${closes ? "with" : "but not"} its connections`, async () => {
			respond = (request) => (request.node === "a" ? failure() : renew(request));
			await lock(newClient(["a", "b"]), "x", 30);

			await until(25_000);

			assert.deepEqual([nodes(), closed], ["abb", closes ? ["a"] : []]);
		});
	}

	it("is left after the shortest patience in a silent request", async () => {
		respond = (request) => (request.node === "a" ? undefined : renew(request));
		const dd = newClient(["a", "b"]);
		await lock(dd, "long", 30);
		await until(8_000);
		await lock(dd, "short", 3);

		await until(9_500);

		assert.deepEqual(sent.map(({ node, names }) => [node, names]), [["a", ["short", "long"]], ["b", ["short"]]]);
	});

	it("stays if it has renewed something since an overdue request was sent", async () => {
		const dd = newClient(["a", "b"]);
		await lock(dd, "broken", 24);
		await lock(dd, "first", 24);
		await until(3_000);
		await lock(dd, "second", 21);
		respond = (request) => (sent.length === 2 ? undefined : renewAfter(2_500)(request));

		await until(13_500);

		assert.deepEqual([times(), nodes(), closed], [[8_000, 10_000, 13_000], "aaa", []]);
	});

	it("does not become a slow one again because of its late response", async () => {
		respond = (request) => (request.node === "a" ? renewAfter(5_000)(request) : renew(request));
		await lock(newClient(["a", "b"]), "x", 30);

		await until(25_000);

		assert.equal(nodes(), "abb");
	});
});

describe("a TTL that another holder of the lock key has changed", () => {
	const withTTL = (seconds: number) => results([{ status: 200, expires_in: seconds }]);

	it("sets the pace of the renewals only if it is shorter", async () => {
		const lease = await lock(newClient(), "x", 30);
		ttls.set("x", 1.5); // less than the patience for the request that finds it
		await until(11_100);
		ttls.set("x", 60);

		await until(12_600);

		assert.deepEqual(times(), [10_000, 10_500, 11_000, 11_500, 12_000, 12_500]);
		lease.check();
	});

	it("aborts the signal at the new deadline", async () => {
		respond = () => (sent.length === 1 ? world.sleep(1_475).then(() => withTTL(2)) : undefined);
		const lease = await lock(newClient(), "x", 30);

		await world.run(lease.over());

		assert.equal(world.now, 11_480);
	});

	for (const [thread, backup] of [[5, 30], [30, 5]] as const) {
		it(`counts as 5 s if the thread gets ${thread} s, and meanwhile its backup gets ${backup} s`, async () => {
			const nothing = () => undefined;
			const posted: News[] = [];
			const delegation = { id: 1, update: nothing, takeNews: () => posted.splice(0), defer: queueMicrotask, end: nothing };
			const delegate = { isActive: true, add: () => delegation, receive: nothing, recordOwnRenewal: nothing, close: nothing };
			respond = () => withTTL(backup);
			const lease = await lock(newClient(["a"], delegate), "x", 30);
			await until(16_000);

			posted.push({ kind: "renewed", sent: 10_000, received: 16_000, response: { expires_in: thread } });

			assert.deepEqual(times(), [15_000]);
			assert.equal(lease.remainingMs, 3_450);
		});
	}

	it("reaches the thread from a renewal that the application has made", async () => {
		const grant = { ttl: 30_000, margin: 500, renewedAt: 0, validUntil: 29_200, holdEnd: NEVER, isConfirmed: false };
		const core = Reflect.get(await lock(newClient(), "other", 30), "core") as RenewingCore;
		const record = new LeaseRecord({ lock: "x", key: "k" }, { ...grant }, core.keeper, core, () => undefined);
		const renewed = { ...grant, ttl: 3_000, renewedAt: 1_000, validUntil: 3_470, isConfirmed: true };

		record.resume(renewed);

		assert.deepEqual(record.timing, renewed);
	});
});

describe("the event loop's keeper", () => {
	for (const [isActive, want] of [[true, [15_000, 30_000]], [false, [10_000, 20_000, 30_000]]] as const) {
		it(`renews after ${isActive ? "half" : "a third"} of the TTL if the thread is ${isActive ? "active" : "not"}`, async () => {
			const nothing = () => undefined;
			const delegation = { id: 1, update: nothing, takeNews: () => [], defer: queueMicrotask, end: nothing };
			await lock(newClient(["a"], { isActive, add: () => delegation, receive: nothing, recordOwnRenewal: nothing, close: nothing }), "x", 30);

			await until(35_000);

			assert.deepEqual(times(), want);
		});
	}

	/** Each event is a success of the loop, or a failure or success of the thread. */
	for (const [events, want] of [["fail loop loop", 0], ["loop fail", 0], ["loop fail renew loop", 0], ["renew loop fail loop fail loop", 1]] as const) {
		it(`${want ? "warns once" : "does not warn"} that it covers for the thread after: ${events}`, () => {
			const health = new ThreadHealth((line) => warnings.push(line));
			for (const [time, event] of events.split(" ").entries()) {
				if (event === "loop") health.recordOwnRenewal(time);
				else if (event === "fail") health.recordNews({ kind: "failed", sent: time, why: "refused", isTimeout: false });
				else health.recordNews({ kind: "renewed", sent: time, received: time, response: {} });
			}
			assert.equal(warnings.length, want);
		});
	}

	it("gives the thread one more turn, and then stops waiting for it", () => {
		const health = new ThreadHealth(() => undefined);
		const got: boolean[] = [];
		for (const time of [0, 2]) {
			health.recordNews({ kind: "failed", sent: time, why: "refused", isTimeout: false });
			got.push(health.hasOnlyFailed);
			health.recordOwnRenewal(time + 1);
			got.push(health.hasOnlyFailed);
		}
		assert.deepEqual(got, [true, false, true, true]);
	});
});

describe("the check of sessions", () => {
	it("probes the leases that share a fencing token, if it is listed too seldom", async () => {
		const session = await world.run(newClient().session());
		const leases: Lease[] = [];
		for (const name of ["kept", "a", "b"]) leases.push(await world.run(session.lock(name)));
		const entry = { held: true, token: 1 };

		list = () => Promise.resolve({ locks: [entry, entry, entry] });
		await until(11_000);
		assert.deepEqual(leases.map((lease) => lease.held), [true, true, true]);

		list = () => Promise.resolve({ locks: [entry] });
		await until(21_000);
		assert.deepEqual(leases.map((lease) => lease.held), [true, false, false]);
	});

	it("lists eight at a time, although their response has ended another lease", async () => {
		const dd = newClient();
		await lock(dd, "broken", 30);
		for (let i = 0; i < 10; i++) await world.run((await world.run(dd.session())).lock("a"));
		const listedAt: number[] = [];
		list = async () => {
			listedAt.push(world.now);
			await world.sleep(1_000);
			return { locks: [{ held: true, token: 1 }] };
		};

		await until(15_000);

		assert.deepEqual(listedAt, [...Array<number>(8).fill(10_000), 11_000, 11_000]);
	});
});
