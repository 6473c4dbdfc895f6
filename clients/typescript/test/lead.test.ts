// Tests what is particular to `lead` in this library. The conformance suite's lead.yaml has its rules.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import { beforeEach, describe, it, type TestContext } from "node:test";

import type { ClientOptions, Job, LeadOptions, Lease } from "../src/exports.js";
import { TransportError } from "../src/transport/platform.js";
import { eventually, needsServer, Server } from "./server.js";
import { holder, type Network, perfect, problem, replyOf, SimClient, SimServer, untilAborted, World } from "./world.js";

describe("lead", () => {
	let world: World;
	let server: SimServer;
	let network: Network;
	let warnings: string[];
	let calls: number;

	beforeEach(() => {
		world = new World();
		server = new SimServer(world);
		network = perfect(server);
		warnings = [];
		calls = 0;
	});

	function newClient(options: ClientOptions = {}): SimClient {
		const log = { debug: () => undefined, warn: (line: string) => void warnings.push(line) };
		return new SimClient(world.platform((request, signal) => network(request, signal)), { log, ...options });
	}

	const advance = (ms: number) => world.run(world.sleep(ms));

	async function obey(_: Lease, stop: AbortSignal): Promise<void> {
		calls++;
		await once(stop, "abort");
	}

	it("returns before the first call, and releases a grant that a stop has raced with", async () => {
		const dd = newClient();
		await world.run(dd.lead("db", obey).then((job) => job.stop()));

		assert.deepEqual([calls, holder(server), warnings], [0, undefined, []]);
	});

	it("leaves the lease valid when the option signal stops it", async () => {
		const shutdown = new AbortController();
		const seen: boolean[] = [];
		const work = async (lease: Lease, stop: AbortSignal) => {
			await obey(lease, stop);
			await world.sleep(9_000);
			seen.push(lease.signal.aborted);
		};
		await world.run(newClient().lead("db", work, { ttl: "3s", signal: shutdown.signal }));
		await advance(1);

		shutdown.abort();
		await advance(60_000);

		assert.deepEqual([seen, calls, holder(server), warnings], [[false], 1, undefined, []]);
	});

	it("shows a loss in the stop signal, even to code that never yields", async () => {
		server.mayExpire = true;
		let isAborted = false;
		await world.run(newClient().lead("db", (_, stop) => {
			world.block(10_000);
			isAborted = stop.aborted;
		}));
		await advance(1);

		assert.equal(isAborted, true);
	});

	it("aborts the stop signal before it resigns after an error", async () => {
		let holderAtStop: number | undefined;
		await world.run(newClient().lead("db", (_, stop) => {
			stop.addEventListener("abort", () => (holderAtStop = holder(server)));
			throw new Error("broker is down");
		}));
		await advance(1);

		assert.deepEqual([holderAtStop, holder(server)], [1, undefined]);
		assert.match(warnings.join(), /election "db" has failed.*broker is down\n +at /);
	});

	for (const [what, errorOf, isLogged] of [
		["the signal's reason", (stop: AbortSignal): unknown => stop.reason, false],
		["an AbortError", () => new DOMException("aborted", "AbortError"), false],
		["another error", () => new Error("cannot flush"), true],
		["undefined", () => undefined, true],
	] as const) {
		it(`${isLogged ? "logs" : "does not log"} ${what} after a stop`, async () => {
			const shutdown = new AbortController();
			const work = async (lease: Lease, stop: AbortSignal) => {
				await obey(lease, stop);
				throw errorOf(stop);
			};
			await world.run(newClient().lead("db", work, { signal: shutdown.signal }));
			await advance(1);

			shutdown.abort("SIGTERM");
			await advance(1);

			assert.equal(warnings.length, Number(isLogged));
		});
	}

	it("is leading only while its lease is valid, even for code that never yields", async () => {
		server.mayExpire = true;
		const states: string[] = [];
		const job: Job = await world.run(newClient().lead("db", () => {
			states.push(job.state);
			world.block(10_000);
			states.push(job.state);
		}));
		await advance(1);

		assert.deepEqual([...states, job.state], ["leading", "running", "failing"]);
		assert.match(String(job.lastError), /not renewed in time/);
	});

	for (const isAsked of [false, true]) {
		it(`takes an early return for ${isAsked ? "a normal end if its lease was asked for" : "a failure"}`, async () => {
			const renewal = { status: 200, body: { expires_in: 10, ...(isAsked && { asked: { owner: "ops" } }) } };
			network = (request, signal) => (request.url.endsWith("/renew") ? Promise.resolve(replyOf(renewal)) : perfect(server)(request, signal));
			const job = await world.run(newClient().lead("db", () => world.sleep(5_000)));

			await advance(5_001);

			const want = isAsked ? ["standby", false, 0] : ["failing", true, 1];
			assert.deepEqual([job.state, job.lastError !== undefined, warnings.length], want);
		});
	}

	it("is failing after an error, until it is queued behind another leader", async () => {
		const failure = new Error("broker is down");
		const job = await world.run(newClient().lead("db", () => Promise.reject(failure)));
		await advance(1);
		assert.equal(job.state, "failing");

		await world.run(newClient().campaign("db"));
		await advance(7_000);

		assert.deepEqual([job.state, job.lastError], ["standby", failure]);
	});

	it("is failing while its campaigns are rejected, until it is queued again", async () => {
		const job = await newStandby();
		network = () => Promise.resolve(replyOf(problem(403, "forbidden")));
		await advance(120_000);
		assert.deepEqual([job.state, job.lastError?.name], ["failing", "RefusedError"]);

		network = perfect(server);
		await advance(10_000);
		assert.equal(job.state, "standby");
	});

	it("logs a loss that only the resignation reveals", async () => {
		const job = await world.run(newClient().lead("db", obey));
		await advance(1);
		network = () => Promise.resolve(replyOf(problem(409, "broken")));

		await world.run(job.stop());

		assert.match(warnings.join(), /^doubledutch: .*lock "db".*broken$/);
	});

	it("returns in an outage, although the client retries for ever, and leads after it", async () => {
		network = (_, signal) => untilAborted(signal);
		await world.run(newClient({ retryTimeout: "forever" }).lead("db", obey));
		assert.equal(world.now, 3_000);

		network = perfect(server);
		await advance(20_000);

		assert.equal(calls, 1);
		assert.match(warnings.join("\n"), /^doubledutch: cannot run jobs; .*\ndoubledutch: can run jobs again$/);
	});

	const OUTAGES: Record<string, Network> = {
		refuses: () => Promise.reject(new TransportError("refused", true, "closed")),
		"is silent": (_, signal) => untilAborted(signal),
		"has no leader": () => Promise.resolve(replyOf(problem(503, "unavailable"))),
	};

	/** Returns a job that is queued behind another leader. */
	async function newStandby(options: ClientOptions = {}) {
		await world.run(new SimClient(world.platform(perfect(server))).campaign("db", { ttl: "1h" }));
		const job = await world.run(newClient(options).lead("db", obey));
		await advance(30_000);
		return job;
	}

	for (const [what, outage] of Object.entries(OUTAGES)) {
		for (const options of [{}, { retryTimeout: "forever" }] as const) {
			it(`a queued standby with ${JSON.stringify(options)} fails and keeps its lock key while the server ${what}`, async () => {
				const job = await newStandby(options);
				const queuedKeys = () => server.locks.get("db")?.queue.map(({ key }) => key);
				const keys = queuedKeys();

				network = outage;
				await advance(20_000); // the poll in progress still gets its response
				assert.equal(job.state, "failing");
				assert.equal(job.lastError?.name, "UnavailableError");
				await advance(600_000);
				network = perfect(server);
				await advance(10_000);

				assert.deepEqual([job.state, queuedKeys()], ["standby", keys]);
				assert.match(warnings.join("\n"), /^doubledutch: cannot run jobs; still trying: .*job "db".*\ndoubledutch: can run jobs again$/);
			});
		}
	}

	it("a queued standby stays quiet during repeated failovers", async () => {
		const job = await newStandby();

		for (let i = 0; i < 10; i++) {
			network = () => Promise.resolve(replyOf(problem(503, "unavailable")));
			await advance(4_000);
			network = perfect(server);
			await advance(7_000);
		}

		assert.deepEqual([job.state, job.lastError, warnings], ["standby", undefined, []]);
	});

	it("pauses after a first campaign that has failed", async () => {
		network = () => Promise.reject(new TransportError("refused", true, "closed"));
		await world.run(newClient().lead("db", obey));
		network = perfect(server);

		await advance(2_000);
		assert.equal(calls, 0);
		await advance(3_001);
		assert.equal(calls, 1);
	});

	it("queues at once if its first campaign finds a leader", async () => {
		const rival = await world.run(newClient().campaign("db"));
		await world.run(newClient().lead("db", obey));

		await world.run(rival.release());
		await advance(1_000);

		assert.equal(calls, 1);
	});

	for (const [options, message] of [
		[{ key: "k" }, /lead has no option key/],
		[{ wait: "1s" }, /lead has no option wait/],
		[{ max_hold: "1s" }, /Use maxHold/],
		[{ ttl: 10 }, /ttl/],
	] as const) {
		it(`rejects ${JSON.stringify(options)}, even in an outage`, async () => {
			network = () => Promise.reject(new TransportError("refused", true, "closed"));
			const dd = newClient();
			await world.run(dd.lead("first", obey));

			await assert.rejects(dd.lead("db", obey, options as unknown as LeadOptions), { name: "RefusedError", message });
		});
	}
});

describe("a process that leads", needsServer, () => {
	/** Nothing but the job keeps this program alive. */
	const PROGRAM = `
		import { once } from "node:events";
		import { Client } from "./build/src/node.js";
		const job = await new Client(process.argv[1], { tryTimeout: "1h" }).lead("db", async (lease, stop) => {
			console.log("leads");
			await once(stop, "abort");
		}, { ttl: "1h" });
		process.once("SIGTERM", () => job.stop());
		console.log("started");`;

	function start(t: TestContext, server: Server) {
		const child = spawn(process.execPath, ["--input-type=module", "--eval", PROGRAM, server.url]);
		t.after(() => child.kill("SIGKILL"));
		const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
		const ended = Promise.all([once(child, "exit"), text(child.stderr)]);

		return {
			says: async (want: string) => assert.equal((await lines.next()).value, want),
			async stopsCleanly() {
				child.kill("SIGTERM");
				assert.deepEqual(await ended, [[0, null], ""]);
			},
		};
	}

	it("stays alive as a leader and as a standby, and exits cleanly as either", async (t) => {
		const server = await new Server().start().ready();
		await using dd = server.client();
		const leader = start(t, server);
		await leader.says("started");
		await leader.says("leads");
		const [standby, successor] = [start(t, server), start(t, server)];
		await Promise.all([standby.says("started"), successor.says("started")]);
		await eventually("both are queued", async () => (await dd.get("db")).queueLength === 2);

		await standby.stopsCleanly();
		await leader.stopsCleanly();

		await successor.says("leads");
		await successor.stopsCleanly();
		assert.equal((await dd.get("db")).held, false);
	});
});
