// Tests the loop of `schedule` in virtual time, against a server whose responses each test sets.
import assert from "node:assert/strict";
import { once } from "node:events";
import { beforeEach, describe, it } from "node:test";

import type { ClientOptions } from "../src/client.js";
import { ClosedError, RefusedError, type ScheduleOptions } from "../src/exports.js";
import type { Log } from "../src/values/log.js";
import { TransportError } from "../src/transport/platform.js";
import {
	type Network,
	problem,
	replyOf,
	SimClient,
	type SimResponse,
	untilAborted,
	World,
} from "./world.js";

type Body = Record<string, unknown>;
type Route = (name: string, body: Body) => SimResponse | Promise<SimResponse>;

const HOURLY = { every: "1h" } as const;
const HOUR = 3_600_000;
const ASK_IN = 4_000;

const ok = (body: object): SimResponse => ({ status: 200, body });
const due: Route = () => ok({ due: true, ask_in: ASK_IN / 1000, retry_delay: 60, max_attempts: 3 });
const notDue: Route = () => ok({ due: false, ask_in: ASK_IN / 1000 });
const grant: Route = (_, { key }) => ok({ status: "claimed", key, attempt: 1, ttl: 30, expires_in: 30 });
const unreachable: Route = () => Promise.reject(new TransportError("refused", true, "closed"));
const hang = (): Promise<never> => new Promise(() => undefined);
const doNothing = (): void => undefined;

let world: World;
let routes: Record<"due" | "get" | "claim" | "renew" | "complete" | "fail", Route>;
let requests: { route: string; at: number; body: Body; headers: Record<string, string> }[];
let warnings: string[];
let dd: SimClient;

const network: Network = async (request, signal) => {
	const [, name, route = request.method === "GET" ? "get" : "claim"] = /\/v1\/tasks\/(\w+)(?:\/(\w+))?$/.exec(request.url) ?? [];
	if (!name) return replyOf(ok({ cluster_id: "sim" }));

	const body = JSON.parse(request.body ?? "{}") as Body;
	requests.push({ route, at: world.now, body, headers: request.headers });

	const response = routes[route as keyof typeof routes](name, body);
	return replyOf(await Promise.race([response, untilAborted(signal)]));
};

function newClient(options: ClientOptions = {}): SimClient {
	const log = { debug: doNothing, warn: (message: string) => void warnings.push(message) };
	return new SimClient(world.platform(network), { log, ...options });
}

function sentTo(route: keyof typeof routes): typeof requests {
	return requests.filter((request) => request.route === route);
}

function advance(ms: number): Promise<void> {
	return world.run(world.sleep(ms));
}

function assertWarnings(...patterns: RegExp[]): void {
	assert.equal(warnings.length, patterns.length, warnings.join("\n"));
	for (const [i, pattern] of patterns.entries()) assert.match(warnings[i] ?? "", pattern);
}

describe("schedule", () => {
	beforeEach(() => {
		world = new World();
		routes = {
			due,
			get: () => ok({ status: "open" }),
			claim: grant,
			renew: () => ok({ ttl: 30, expires_in: 30 }),
			complete: () => ok({ status: "done" }),
			fail: () => ok({ status: "open" }),
		};
		requests = [];
		warnings = [];
		dd = newClient();
	});

	it("sends only the claim's options while the job is not due", async () => {
		routes.due = notDue;

		await dd.schedule("a", doNothing, { cron: "30 2 * * *", startWithin: "1m", ttl: "5s" });
		await advance(ASK_IN + 1);

		assert.deepEqual(requests.map(({ route }) => route), ["due", "due"]);
		assert.deepEqual(requests[0]?.body, { cron: "30 2 * * *", ttl: 5, owner: "sim" });
		assert.equal(requests[0].headers["Task-Start-Within"], "60");
	});

	it("claims with the server's retry options, and discards the result", async () => {
		await dd.schedule("a", () => "a result", HOURLY);
		await advance(1);

		const claim = sentTo("claim")[0]?.body;
		assert.equal(claim?.["max_attempts"], 3);
		assert.equal(claim["retry_delay"], 60);
		assert.equal(claim["wait"], undefined);
		assert.equal(sentTo("complete")[0]?.body["result"], "");
	});

	it("reports each state of an attempt, and keeps its error until one succeeds", async () => {
		const failure = new Error("disk full");
		const outcomes = [() => Promise.reject(failure), doNothing];
		const job = await dd.schedule("a", () => world.sleep(1_000).then(outcomes.shift()), HOURLY);
		const seen: unknown[] = [];

		for (const ms of [500, 1_000, 3_000, 1_000]) {
			await advance(ms);
			seen.push([job.state, job.lastError]);
		}
		await world.run(job.stop());

		assert.deepEqual(seen, [["running", undefined], ["failing", failure], ["running", failure], ["standby", undefined]]);
		assert.equal(job.state, "stopped");
	});

	it("has an Error as its last error, whatever the function throws", async () => {
		// eslint-disable-next-line @typescript-eslint/prefer-promise-reject-errors -- an application can
		const job = await dd.schedule("a", () => Promise.reject(undefined), HOURLY);
		await advance(1);

		assert.deepEqual([job.state, job.lastError?.message], ["failing", "undefined"]);
	});

	for (const [succeeded, want] of [[true, "standby"], [false, "failing"]] as const) {
		it(`is ${want} after a failed attempt, if the server then says succeeded: ${succeeded}`, async () => {
			const job = await dd.schedule("a", () => Promise.reject(new Error("disk full")), HOURLY);
			await advance(1);
			routes.due = () => ok({ due: false, succeeded, ask_in: ASK_IN / 1000 });

			await advance(2 * ASK_IN);

			assert.deepEqual([job.state, job.lastError?.message], [want, "disk full"]);
			assert.equal(sentTo("get").length, 0);
		});
	}

	for (const [what, route, fault] of [
		["an outage", "due", unreachable],
		["a rejected question", "due", () => problem(403, "forbidden")],
		["a rejected claim", "claim", () => problem(403, "forbidden")],
	] as const) {
		it(`is failing after ${what}, until a server accepts it again`, async () => {
			routes.due = notDue;
			const job = await dd.schedule("a", doNothing, HOURLY);
			routes.due = due;
			routes[route] = fault;
			await advance(60_000);
			const { state, lastError } = job;

			routes.due = notDue;
			await advance(10_000);

			assert.deepEqual([state, job.state], ["failing", "standby"]);
			assert.match(String(lastError), /no server is available|forbidden/);
			assert.ok(job.lastError);
		});
	}

	it("counts ask_in from the response, also after an attempt", async () => {
		await dd.schedule("a", () => world.sleep(1_000), HOURLY);
		await advance(2 * ASK_IN + 1);

		assert.deepEqual(sentTo("due").map(({ at }) => at), [0, ASK_IN, 2 * ASK_IN]);
	});

	it("prints only the warnings among the descriptions if it has no logger", async (t) => {
		t.mock.method(console, "warn", (message: string) => void warnings.push(message));
		const debug = t.mock.method(console, "debug", doNothing);
		routes.due = (name) => ok({ due: false, ask_in: 4, description: "Soon.", warning: name === "odd" });
		dd = new SimClient(world.platform(network));

		await dd.schedule("plain", doNothing, HOURLY);
		await dd.schedule("odd", doNothing, HOURLY);

		assertWarnings(/^doubledutch: job "odd" is scheduled. Soon.$/);
		assert.equal(debug.mock.callCount(), 0);
	});

	it("starts although its logger has no method for the description", async () => {
		routes.due = () => ok({ due: false, ask_in: 4, description: "Soon.", warning: false });
		dd = newClient({ log: { warn: doNothing } as unknown as Log });

		await assert.doesNotReject(dd.schedule("a", doNothing, HOURLY));
	});

	it("logs each failed attempt, and goes on", async () => {
		await dd.schedule("a", () => Promise.reject(new Error("boom")), HOURLY);
		await advance(ASK_IN + 1);

		assert.equal(sentTo("fail").length, 2);
		assertWarnings(/job "a" has failed: Error: boom\n +at /, /boom/);
	});

	const refused = ["::1", "127.0.0.1"].map((address) => new Error(`refused ${address}`));
	const circular = new Error("circular");
	circular.cause = circular;

	const failures: { what: string; thrown: unknown; logged: RegExp; stored: string }[] = [
		{
			what: "a chain of causes",
			thrown: new Error("outer", { cause: new TypeError("inner", { cause: "innermost" }) }),
			logged: /Error: outer\n.*\nCaused by: TypeError: inner\n.*\nCaused by: innermost$/s,
			stored: "Error: outer",
		},
		{
			what: "an AggregateError without a message",
			thrown: new AggregateError(refused),
			logged: /Caused by: Error: refused ::1\n.*Caused by: Error: refused 127/s,
			stored: "AggregateError: Error: refused ::1; Error: refused 127.0.0.1",
		},
		{
			what: "a SuppressedError",
			thrown: Object.assign(new Error("both"), { name: "SuppressedError", error: "lost", suppressed: "boom" }),
			logged: /Caused by: lost\nCaused by: boom$/,
			stored: "SuppressedError: both",
		},
		{
			what: "a plain object",
			thrown: { code: 42, message: "no such table" },
			logged: /has failed: {"code":42,"message":"no such table"}$/,
			stored: "no such table",
		},
		{
			what: "an object without a prototype",
			thrown: Object.assign(Object.create(null), { code: 42 }),
			logged: /has failed: {"code":42}$/,
			stored: '{"code":42}',
		},
		{
			what: "an object with an empty message",
			thrown: { message: "", code: "E1" },
			logged: /has failed: {"code":"E1"}$/,
			stored: '{"code":"E1"}',
		},
		{
			what: "an object with a text of its own",
			thrown: { toString: () => "out of paper" },
			logged: /has failed: out of paper$/,
			stored: "out of paper",
		},
		{
			what: "an object with secrets",
			thrown: { code: { password: "secret" }, token: "secret" },
			logged: /has failed: an object with the keys \[code, token\]$/,
			stored: "an object with the keys [code, token]",
		},
		{
			what: "a cause with secrets",
			thrown: new Error("outer", { cause: { status: 401, headers: { authorization: "secret" } } }),
			logged: /\nCaused by: {"status":401}$/,
			stored: "Error: outer",
		},
		{
			what: "a list of errors with secrets",
			thrown: new AggregateError([{ message: "not unique", row: { hash: "secret" } }, ["secret"]]),
			logged: /\nCaused by: {"message":"not unique"}\nCaused by: an object with the keys \[0\]$/,
			stored: 'AggregateError: {"message":"not unique"}; an object with the keys [0]',
		},
		{
			what: "a long cause",
			thrown: new Error("outer", { cause: "x".repeat(5_000) }),
			logged: /\nCaused by: x{4000}…$/,
			stored: "Error: outer",
		},
		{
			what: "an error with a getter that throws",
			thrown: Object.defineProperty(new Error("real"), "errors", { get: () => assert.fail("no errors") }),
			logged: /has failed: Error: real\n +at /,
			stored: "Error: real",
		},
		{
			what: "an error that is its own cause",
			thrown: circular,
			logged: /has failed: Error: circular(\n +at .*)+$/,
			stored: "Error: circular",
		},
	];
	for (const { what, thrown, logged, stored } of failures) {
		const fail = () => {
			throw thrown;
		};

		it(`logs the details of ${what}`, async () => {
			await dd.schedule("a", fail, HOURLY);
			await advance(1);

			assertWarnings(logged);
		});

		it(`reports the message of ${what}`, async () => {
			await dd.schedule("a", fail, HOURLY);
			await advance(1);

			assert.equal(sentTo("fail")[0]?.body["error"], stored);
		});
	}

	it("does not call a failed report a failed attempt", async () => {
		routes.complete = () => problem(409, "not_claimant");

		await dd.schedule("a", doNothing, HOURLY);
		await advance(1);

		assertWarnings(/attempt 1 of job "a": cannot report the job's success, so it may run again/);
	});

	it("goes on if the logger throws", async () => {
		dd = newClient({ log: { debug: doNothing, warn: () => assert.fail("the log is closed") } });

		await dd.schedule("a", () => Promise.reject(new Error("boom")), HOURLY);
		await advance(ASK_IN + 1);

		assert.equal(sentTo("fail").length, 2);
	});

	for (const status of ["running", "open", "failed", "unknown", "done"]) {
		it(`logs nothing if another replica has left the run ${status}`, async () => {
			routes.claim = () => ok({ status });

			await dd.schedule("a", () => assert.fail("the job ran"), HOURLY);
			await advance(ASK_IN + 1);

			assert.equal(sentTo("claim").length, 2);
			assertWarnings();
		});
	}

	it("keeps a claim whose response has waited for a blocked event loop", async () => {
		routes.claim = async (name, body) => {
			world.block(20_000);
			await world.sleep(0); // as in Node, the overdue timers come first
			return grant(name, body);
		};

		await dd.schedule("a", doNothing, HOURLY);
		await advance(1);

		assert.equal(sentTo("fail").length, 0);
		assert.notEqual(sentTo("complete").length, 0);
	});

	it("logs a lost claim while the function hangs, with or without a logger", async (t) => {
		t.mock.method(console, "warn", (message: string) => void warnings.push(message));
		const withoutLogger = new SimClient(world.platform(network));

		await dd.schedule("a", hang, { ...HOURLY, maxHold: "1s" });
		await withoutLogger.schedule("b", hang, { ...HOURLY, maxHold: "2s" });
		await advance(3_000);

		assertWarnings(/"a" is lost/, /"b" is lost/);
	});

	it("logs an outage for all jobs at its start, hourly, and at its end", async () => {
		routes.due = unreachable;
		await world.run(dd.schedule("a", doNothing, HOURLY));
		await world.run(dd.schedule("b", doNothing, HOURLY));
		await advance(1.5 * HOUR);

		routes.due = due;
		await advance(5_000);

		assertWarnings(/cannot run jobs/, /cannot run jobs/, /can run jobs again/);
		assert.ok(sentTo("complete").length >= 2);
	});

	it("shares one try timeout among the addresses at first, and then gives each a whole one", async () => {
		routes.due = hang;
		dd = new SimClient(world.platform(network), { log: { debug: doNothing, warn: doNothing } }, ["http://a:1", "http://b:1"]);

		await world.run(dd.schedule("a", doNothing, HOURLY));
		assert.equal(world.now, 3_000);

		requests = [];
		await advance(10_000);
		const [first = 0, second = 0] = sentTo("due").map(({ at }) => at);
		assert.equal(Math.round(second - first), 3_000);
	});

	it("logs an outage after one attempt at each address, if none accepts a connection", async () => {
		const log = { debug: doNothing, warn: (message: string) => void warnings.push(message) };
		dd = new SimClient(world.platform(network), { log }, ["http://a:1", "http://b:1"]);
		routes.due = notDue;
		await dd.schedule("a", doNothing, HOURLY);

		routes.due = unreachable;
		requests = [];
		await advance(ASK_IN + 1);

		assert.equal(sentTo("due").length, 2);
		assertWarnings(/cannot run/);
	});

	it("returns at once during a known outage, and logs a later rejection", async () => {
		routes.due = hang;
		await world.run(dd.schedule("a", doNothing, HOURLY));

		const before = world.now;
		await world.run(dd.schedule("b", doNothing, HOURLY));
		assert.equal(world.now, before);

		routes.due = (name, body) => (name === "b" ? problem(403, "forbidden") : notDue(name, body));
		await advance(60_000);
		assertWarnings(/cannot run jobs/, /jobs again/, /cannot run job "b".*forbidden/);
	});

	it("forgets an outage when the last job stops", async () => {
		routes.due = unreachable;
		const job = await world.run(dd.schedule("a", doNothing, HOURLY));
		await world.run((await dd.schedule("b", doNothing, HOURLY)).stop());
		await advance(60_000);
		assertWarnings(/cannot run jobs/);
		await job.stop();

		routes.due = () => problem(403, "forbidden");
		await assert.rejects(dd.schedule("a", doNothing, HOURLY), RefusedError);
	});

	it("treats a rejected claim as that job's own problem, whatever the retry timeout", async () => {
		dd = newClient({ retryTimeout: "forever" });
		routes.claim = (name, body) => (name === "a" ? problem(507, "too_many_tasks") : grant(name, body));

		await dd.schedule("a", doNothing, HOURLY);
		await dd.schedule("b", doNothing, HOURLY);
		await advance(60_000);
		assertWarnings(/cannot run job "a".*too_many_tasks/);

		routes.claim = grant;
		await advance(5_000);
		assertWarnings(/cannot/, /can run job "a" again/);
	});

	it("pauses and asks again before it repeats a rejected claim", async () => {
		routes.claim = () => {
			routes.claim = grant;
			return problem(403, "forbidden");
		};

		await dd.schedule("a", doNothing, HOURLY);
		await advance(1_000);
		assert.deepEqual(requests.map(({ route }) => route), ["due", "claim"]);

		await advance(ASK_IN + 1);
		assert.deepEqual(requests.slice(2).map(({ route }) => route), ["due", "claim", "complete"]);
	});

	it("stops at once while it waits for the server's advice", async () => {
		const job = await dd.schedule("a", doNothing, HOURLY);
		routes.due = hang;
		await advance(ASK_IN + 1);

		await world.run(job.stop());

		assert.equal(world.now, ASK_IN + 1);
		assertWarnings();
	});

	it("lets a running attempt finish when it stops, and starts no other", async () => {
		const job = await dd.schedule("a", async (_, signal) => {
			await world.sleep(60_000);
			signal.throwIfAborted();
		}, HOURLY);
		await advance(1);

		await world.run(job.stop());
		assert.equal(sentTo("complete").length, 1);

		await advance(HOUR);
		assert.equal(sentTo("due").length, 1);
	});

	for (const cause of ["its signal aborts", "the client is closed"]) {
		it(`stops, and aborts the attempt, when ${cause}`, async () => {
			const controller = new AbortController();
			let wasAborted = false;
			await dd.schedule("a", async (_, signal) => {
				await once(signal, "abort");
				wasAborted = true;
			}, { ...HOURLY, signal: controller.signal });
			await advance(1);

			if (cause === "its signal aborts") controller.abort();
			else await dd.close();
			await advance(60_000);

			assert.ok(wasAborted);
			assert.equal(sentTo("due").length, 1);
		});
	}

	it("throws on a closed client", async () => {
		await dd.close();
		await assert.rejects(dd.schedule("a", doNothing, HOURLY), ClosedError);
	});

	it("throws the server's rejection, and keeps the name free", async () => {
		routes.due = () => problem(400, "invalid_field");
		await assert.rejects(dd.schedule("a", doNothing, HOURLY), { code: "invalid_field" });

		routes.due = notDue;
		await dd.schedule("a", doNothing, HOURLY);
	});

	it("rejects a name until its job is stopped", async () => {
		const first = dd.schedule("a", doNothing, HOURLY);
		await assert.rejects(dd.schedule("a", doNothing, HOURLY), /already running the job "a"/);
		await (await dd.schedule("b", doNothing, HOURLY)).stop();
		await assert.rejects(dd.schedule("a", doNothing, HOURLY), /already running the job "a"/);

		await (await first).stop();
		await dd.schedule("a", doNothing, HOURLY);
	});

	it("rejects the result of a function in place of the function", async () => {
		const result = Promise.resolve() as unknown as () => void;
		await assert.rejects(dd.schedule("a", result, HOURLY), /schedule needs a function/);
	});

	const invalidOptions = {
		every: undefined,
		keep: "1h",
		key: "k".repeat(32),
		maxHold: "0s",
		revision: 1,
		session: "s",
		ttl: 30,
		wait: "1s",
	};
	for (const [option, value] of Object.entries(invalidOptions)) {
		it(`rejects ${option}: ${String(value)}, even during an outage`, async () => {
			routes.due = unreachable;
			await world.run(dd.schedule("other", doNothing, HOURLY));

			const options: ScheduleOptions = { ...HOURLY, [option]: value };
			const want = { name: "RefusedError", message: new RegExp(option) };
			await assert.rejects(dd.schedule("a", doNothing, options), want);
		});
	}
});
