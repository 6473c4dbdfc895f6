// Tests the renewal thread, in programs that block their event loop until the test resumes them.
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { EventEmitter, once } from "node:events";
import { copyFileSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { createServer, type ServerResponse } from "node:http";
import type { AddressInfo, Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import { after, describe, it, type TestContext } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";

import { BatchWriter, readBatch } from "../src/node/keeper/mailbox.js";
import { binary, eventually, needsServer, Server, TIMEOUT } from "./server.js";
import { Certificates, startSecureServer } from "./tls.js";

/** The TTL of all leases. A busy machine needs a part of it to start the thread. */
const TTL = 6_000;

const PRELUDE = `
const { readSync, writeSync } = require("node:fs");
const threads = require("node:worker_threads");
const { setTimeout: sleep } = require("node:timers/promises");
const { Client } = require("./dist/cjs/node.js");
const ttl = "${TTL}ms";
const say = (value) => writeSync(1, JSON.stringify(value) + "\\n");
const block = () => { say("blocking"); readSync(0, Buffer.alloc(1)); };
`;

const directory = mkdtempSync(join(tmpdir(), "doubledutch-thread"));
after(() => rmSync(directory, { recursive: true }));

/** A Node process that runs the body of an asynchronous function. */
class Program {
	readonly #child;
	readonly #lines: AsyncIterator<string, undefined>;
	/** Resolves when the process has ended. */
	readonly stderr: Promise<string>;

	constructor(server: Pick<Server, "url">, body: string, env: NodeJS.ProcessEnv = {}) {
		this.#child = spawn(process.execPath, ["--eval", `${PRELUDE} (async () => { ${body} })();`], {
			env: { DOUBLEDUTCH_SERVER: server.url, ...env },
			timeout: 2 * TIMEOUT,
			killSignal: "SIGKILL",
		});
		this.#lines = createInterface(this.#child.stdout)[Symbol.asyncIterator]();
		this.stderr = text(this.#child.stderr);
	}

	/** Asserts the next value that the program passes to `say`. */
	async says(want: unknown): Promise<void> {
		const { value } = await this.#lines.next();
		assert.deepEqual(JSON.parse(value ?? assert.fail(await this.stderr)), want);
	}

	signal(signal: NodeJS.Signals): void {
		this.#child.kill(signal);
	}

	resume(): void {
		this.#child.stdin.write("\n");
	}

	/** Lets the program's next `block` last for longer than the TTL. */
	async blocksPastTTL(meanwhile?: () => unknown): Promise<void> {
		await this.says("blocking");
		await meanwhile?.();
		await sleep(1.5 * TTL);
		this.resume();
	}
}

const startServer = () => new Server().start().ready();

const GRANT = { status: 200, token: 1, ttl: TTL / 1000, expires_in: TTL / 1000 };
/** The response to the renewal of one lease. */
const GRANTED = JSON.stringify({ results: [GRANT] });

/** Starts a server that grants and releases every lock, and passes each renewal to `onRenewal`. */
async function startStub(t: TestContext, onRenewal: (response: ServerResponse, body: string) => void, grant = GRANT) {
	const connections: Socket[] = [];
	const server = createServer({ keepAliveTimeout: 0 }, (request, response) => {
		void text(request).then((body) => {
			const { key } = JSON.parse(body || "{}") as { key?: string };
			if (request.url === "/v1/renew") onRenewal(response, body);
			else response.end(JSON.stringify({ ...grant, key, released: true, cluster_id: "c" }));
		});
	});
	server.on("connection", (socket) => connections.push(socket));
	t.after(() => server.close().closeAllConnections());
	await once(server.listen(0, "127.0.0.1"), "listening");
	return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, connections };
}

describe("the renewal thread", { ...needsServer, concurrency: 4 }, () => {
	it("keeps a lease, an election, a session and a claim while the event loop is blocked", async () => {
		const server = await startServer();
		const program = new Program(server, `
			const dd = new Client();
			const session = await dd.session({ ttl });
			const held = [await dd.lock("a", { ttl }), await dd.campaign("b", { ttl }), await session.lock("c"), session];
			await dd.once("task", (claim) => {
				block();
				say([...held, claim].map((one) => one.held && !one.signal.aborted && one.remainingMs > 0 && one.remainingMs < ${TTL}));
			}, { ttl });
			await sleep(10); // the overdue timers must end nothing either
			for (const one of held) await one.release();`);

		await program.blocksPastTTL();

		await program.says([true, true, true, true, true]);
		assert.equal(await program.stderr, "");
		await server.assertNoExpiry();
	});

	it("follows a TTL that is shortened while the event loop is blocked", async (t) => {
		const renewals = new EventEmitter();
		const stub = await startStub(t, (response) => {
			response.end(GRANTED);
			renewals.emit("renewal");
		}, { ...GRANT, ttl: 60, expires_in: 60 });
		const program = new Program(stub, `
			const lease = await new Client().lock("a", { ttl: "60s" });
			block();
			say([lease.held, lease.remainingMs < ${TTL}]);
			await lease.release();`);

		await program.says("blocking");
		for (let i = 0; i < 2; i++) await once(renewals, "renewal");
		program.resume();

		await program.says([true, true]);
	});

	it("tells blocked code of a force-release and of a request to release", async () => {
		const server = await startServer();
		const program = new Program(server, `
			const dd = new Client();
			const session = await dd.session({ ttl });
			const broken = [await dd.lock("broken/a", { ttl }), await session.lock("broken/b")];
			const asked = [await dd.lock("asked/a", { ttl }), await session.lock("asked/b")];
			block();
			say([...broken.map((lease) => lease.signal.reason?.code), ...asked.map((lease) => lease.asked?.reason), session.held]);`);

		await program.blocksPastTTL(async () => {
			for (const name of ["a", "b"]) {
				await server.breakLock(`broken/${name}`);
				await server.client().ask(`asked/${name}`, { reason: "urgent" });
			}
		});

		await program.says(["broken", "broken", "urgent", "urgent", true]);
	});

	it("stops at a release, a close and the maximum holding time, although the event loop is blocked", async () => {
		const server = await startServer();
		const program = new Program(server, `
			const [dd, closed] = [new Client(), new Client()];
			const released = await dd.lock("released", { ttl });
			await closed.lock("closed", { ttl });
			await sleep(500); // until the thread has them
			await dd.lock("kept", { ttl });
			await dd.lock("limited", { ttl, maxHold: "3s" });
			void released.release().catch(() => {});
			void closed.close();
			block();`);
		await program.says("blocking");

		const dd = server.client();
		for (const name of ["released", "closed", "limited"]) await eventually(`${name} expires`, async () => !(await dd.get(name)).held);

		assert.equal((await dd.get("kept")).held, true);
		program.resume();
	});

	it("keeps the connection of a renewal that is in flight at its lease's release", async (t) => {
		const inFlight: ServerResponse[] = [];
		let otherRenewals = 0;
		const server = await startStub(t, (response, body) => {
			if (!body.includes("released")) {
				otherRenewals++;
				response.end(GRANTED);
			} else if (inFlight.push(response) === 1) {
				program.resume();
			}
		});

		const program = new Program(server, `
			const dd = new Client(undefined, { tryTimeout: "1h" }); // so that no request ends by itself
			const [released, other] = [await dd.lock("released", { ttl }), await dd.lock("other", { ttl })];
			block();
			await released.release();
			block();
			say([released.signal.reason.code, other.held]);
			await other.release();`);
		await program.says("blocking");
		await program.says("blocking");

		// The thread learns of a release before its next renewal. Until then, it may send a second attempt.
		await eventually("the other lease is renewed twice", () => otherRenewals >= 2);
		assert.deepEqual(new Set(inFlight.map((response) => response.destroyed)), new Set([false]));

		program.resume();
		await program.says(["lease_released", true]);
		assert.equal(await program.stderr, "");
	});

	it("closes its connections and the application's when the client is closed", async (t) => {
		const server = await startStub(t, (response) => response.end(GRANTED, () => program.resume()));
		const program: Program = new Program(server, `
			const [dd, other] = [new Client(), new Client()];
			await dd.lock("a", { ttl });
			block();
			await dd.close();
			await other.lock("keeps the thread running", { ttl });
			say("closed");
			setInterval(() => {}, 1e6);`);
		t.after(() => program.signal("SIGKILL"));
		await program.says("blocking");
		const [application] = server.connections;
		await program.says("closed");

		const [, thread] = server.connections;
		// Idle connections would otherwise be closed after 45 s.
		const deadline = Date.now() + 30_000;
		await eventually("both are closed", () => Boolean(application?.closed && thread?.closed) || Date.now() > deadline);
		assert.deepEqual([application?.closed, thread?.closed], [true, true]);
	});

	it("has a backup whose open request keeps no process alive", async (t) => {
		const server = await startStub(t, () => program.signal("SIGUSR2"));
		const program: Program = new Program(server, `
			threads.Worker = function () { throw new Error("denied"); };
			const alive = setInterval(() => {}, 1e6);
			const isSent = new Promise((resolve) => process.on("SIGUSR2", resolve));
			const lease = await new Client(undefined, { tryTimeout: "1h" }).lock("a", { ttl });
			await isSent;
			await lease.release().catch(() => {});
			clearInterval(alive);
			process.on("exit", () => say("exits"));`);

		await program.says("exits");
	});

	it("has a backup whose requests belong to no caller's context", async (t) => {
		const program = new Program(await startStub(t, () => undefined), `
			threads.Worker = function () { throw new Error("denied"); };
			const storage = new (require("node:async_hooks").AsyncLocalStorage)();
			await storage.run("acquirer", () => new Client().lock("a", { ttl }));
			setInterval(() => {}, 1e6);
			require("node:diagnostics_channel").subscribe("http.client.request.created", ({ request }) => {
				say([request.path, storage.getStore() ?? "none"]);
				process.exit();
			});`);

		await program.says(["/v1/renew", "none"]);
	});

	it("renews a claim that was lost in an outage, for as long as its function runs", async () => {
		const server = await new Server([]).start().ready();
		const program = new Program(server, `
			await new Client().once("task", (claim) => {
				block();
				say(claim.signal.reason?.code);
				block();
			}, { ttl }).catch(({ name }) => say(name));`);

		await program.blocksPastTTL(() => server.end("SIGKILL"));
		await program.says("lease_expired");
		await program.blocksPastTTL(() => server.start().ready());

		await program.says("LeaseLostError"); // the function has seen the loss
		await server.assertNoExpiry();
	});

	it("follows a rotation of the API key's file", async () => {
		const keyFile = join(directory, "key");
		const writeKey = (key: string) => {
			writeFileSync(`${keyFile}.new`, key.repeat(32), { mode: 0o600 });
			renameSync(`${keyFile}.new`, keyFile);
		};
		writeKey("a");
		const server = await new Server(["--volatile", "--api-key-file", keyFile]).start().ready();
		const program = new Program(server, `const lease = await new Client().lock("a", { ttl }); block(); say(lease.held);`, { DOUBLEDUTCH_API_KEY_FILE: keyFile });

		await program.blocksPastTTL(() => {
			writeKey("b");
			server.signal("SIGHUP");
		});

		await program.says(true);
	});

	it("has the client's certificates, whether they come from files or from buffers", async () => {
		const apiKey = "k".repeat(32);
		const [server, trusted] = await startSecureServer({ verifiesClients: true, apiKey });
		const files = new Certificates();
		for (const file of ["caFile", "certFile", "keyFile"] as const) copyFileSync(trusted[file], files[file]);
		const admin = ["--server", server.url, "--ca-cert", trusted.caFile, "--api-key", apiKey];
		await promisify(execFile)(binary, ["token", "create", ...admin, "worker", "--allow", "lock:*", "--certificate", "n1"]);

		// Like a pipe, the files cannot be read again.
		const program = new Program(server, `
			const { readFileSync, rmSync } = require("node:fs");
			const [ca, certFile, keyFile] = ${JSON.stringify([files.caFile, files.certFile, files.keyFile])};
			const clients = [
				new Client(undefined, { certFile, keyFile }),
				new Client(undefined, { ca: [readFileSync(ca)], cert: readFileSync(certFile), key: readFileSync(keyFile) }),
			];
			for (const file of [ca, certFile, keyFile]) rmSync(file);
			const leases = await Promise.all(clients.map((dd, i) => dd.lock("lock" + i, { ttl })));
			block();
			say(leases.map((lease) => lease.held));`, { DOUBLEDUTCH_CA_CERT: files.caFile });

		await program.blocksPastTTL();

		await program.says([true, true]);
	});

	it("trusts the application's default CAs", async () => {
		const [server, { caFile }] = await startSecureServer({});
		const program = new Program(server, `
			require("node:tls").setDefaultCACertificates([require("node:fs").readFileSync(${JSON.stringify(caFile)})]);
			const lease = await new Client().lock("a", { ttl });
			block();
			say(lease.held);`);

		await program.blocksPastTTL();

		await program.says(true);
	});

	it("uses the addresses that the application has resolved, if it cannot look them up", async () => {
		const { hostname, port } = new URL((await startServer()).url);
		const hangingLookup = 'require("node:dns").lookup = () => {};';
		const program = new Program({ url: `http://localhost:${port}` }, `
			require("node:dns").lookup = (name, options, done) => setImmediate(done, null, [{ address: "${hostname}", family: 4 }]);
			const { Worker } = threads;
			threads.Worker = function (source, options) { return new Worker(${JSON.stringify(hangingLookup)} + source, options); };
			const lease = await new Client().lock("a", { ttl });
			block();
			say(lease.held);`);

		await program.blocksPastTTL();

		await program.says(true);
	});

	it("calls back in the acquirer's context, and loads no preloaded agent", async () => {
		const server = await startServer();
		const [agent, loads] = [join(directory, "agent.cjs"), join(directory, "loads")];
		writeFileSync(agent, `require("node:fs").appendFileSync(${JSON.stringify(loads)}, "x");`);
		const program = new Program(server, `
			const [dd, storage] = [new Client(), new (require("node:async_hooks").AsyncLocalStorage)()];
			await storage.run("first", () => new Client().lock("a", { ttl }));
			const alive = setInterval(() => {}, 1e6);
			const onAsked = () => { say(storage.getStore()); clearInterval(alive); };
			await storage.run("second", () => dd.lock("b", { ttl, onAsked }));
			await dd.ask("b");
			block();`, { NODE_OPTIONS: `--require ${agent}` });

		await program.blocksPastTTL();

		await program.says("second");
		assert.equal(readFileSync(loads, "utf8"), "x");
	});

	it("ends when it is idle, and starts again for the next lease", async () => {
		const program = new Program(await startServer(), `
			const dd = new Client();
			const ended = new Promise((resolve) => process.once("worker", (worker) => worker.once("exit", resolve).ref()));
			await dd.withLock("a", () => {});
			await ended;
			await dd.withLock("a", block, { ttl });
			say("kept");`);

		await program.blocksPastTTL();

		await program.says("kept");
		assert.equal(await program.stderr, "");
	});

	it("is started again after a failure, and gets all leases", async () => {
		const server = await startServer();
		const program = new Program(server, `
			const { setTimeout } = globalThis;
			globalThis.setTimeout = (callback, ms, ...rest) => setTimeout(callback, ms === 60_000 ? 1 : ms, ...rest);
			const nextWorker = () => new Promise((resolve) => process.once("worker", resolve));
			const first = nextWorker();
			const dd = new Client();
			const session = await dd.session({ ttl });
			const leases = [await dd.lock("a", { ttl }), await session.lock("b"), await session.lock("broken")];
			const alive = setInterval(() => {}, 1e6);
			void (await first).terminate();
			await nextWorker();
			clearInterval(alive);
			block();
			say(leases.map((lease) => lease.held));`);

		await program.blocksPastTTL(() => server.breakLock("broken"));

		await program.says([true, true, false]);
	});

	it("uses the test helper's server, and not the client's own", async () => {
		const real = await startServer();
		const program = new Program(real, `
			await require("./dist/cjs/testing.js").startServer();
			const lease = await new Client("${real.url}").lock("a", { ttl });
			block();
			say(lease.held);`, { DOUBLEDUTCH_PROGRAM: binary });

		await program.blocksPastTTL();

		await program.says(true);
	});

	const HOLD_TWO = `
		const dd = new Client();
		await dd.withLock("a", () => dd.withLock("b", () => sleep(${1.5 * TTL}), { ttl }), { ttl });
		say("kept");`;

	it("leaves the renewals to the event loop if it cannot start, with one warning", async () => {
		const program = new Program(await startServer(), `threads.Worker = function () { throw new Error("denied"); }; ${HOLD_TWO}`);

		await program.says("kept");
		assert.match(await program.stderr, /^doubledutch: the renewal thread cannot run, .*: Error: denied\n$/);
	});

	it("is backed up by the event loop if it cannot reach the server, and the client says so", async () => {
		const server = await startServer();
		const unused = new Server();
		const why = `cannot reach ${unused.url}: is the server running?`;
		// With this jitter, the event loop would be due before the thread every time.
		const program = new Program(unused, `
			const { Worker } = threads;
			threads.Worker = function (source, options) { return new Worker("Math.random = () => 0;" + source, options); };
			Math.random = () => 0.99;
			const http = require("node:http"), { request } = http;
			http.request = (options) => request({ ...options, hostname: "${new URL(server.url).hostname}" });
			const lines = new Set();
			const warned = Promise.withResolvers();
			const alive = setInterval(() => {}, 1e6);
			const dd = new Client(undefined, { log: { debug: (line) => lines.add(line), warn: warned.resolve } });
			const [warning] = await dd.withLock("a", () => Promise.all([warned.promise, sleep(${1.5 * TTL})]), { ttl });
			clearInterval(alive);
			say([lines.has("doubledutch: ${why}"), /only the event loop's renewals succeed.*: (cannot.*)/.exec(warning)?.[1]]);`);

		await program.says([true, why]);
		await server.assertNoExpiry();
	});
});

describe("a batch of messages", () => {
	it("keeps their order and their text", () => {
		const writer = new BatchWriter('"ü€😀"', 100);
		assert.ok(writer.append("[1,2]", 100));
		assert.deepEqual(readBatch(writer.batch), ["ü€😀", [1, 2]]);
	});

	it("accepts none after it has been read", () => {
		const writer = new BatchWriter("1", 100);
		readBatch(writer.batch);
		assert.equal(writer.append("2", 100), false);
	});

	it("accepts none that must be read sooner", () => {
		assert.equal(new BatchWriter("1", 100).append("2", 99), false);
	});

	it("accepts none that does not fit, but starts with one of any size", () => {
		const long = "€".repeat(20_000);
		const writer = new BatchWriter(JSON.stringify(long), 100);
		assert.equal(writer.append(JSON.stringify(long), 100), false);
		assert.deepEqual(readBatch(writer.batch), [long]);
	});
});
