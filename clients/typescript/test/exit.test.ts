// Tests each way of exiting while holding a lock, a session, a task claim and a queue position.
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { json } from "node:stream/consumers";
import { before, describe, it } from "node:test";
import { promisify } from "node:util";

import { eventually, needsServer, Server, TIMEOUT } from "./server.js";
import { startSecureServer } from "./tls.js";

// The exit codes with which the programs report what has happened to them.
/** The lease's signal had aborted. */
const LEASE_ENDED = 7;
/** The application's listener has finished its work undisturbed. */
const DRAINED = 8;
/** The application's listener has seen another listener. */
const NOT_ALONE = 9;
/** The program has continued after a signal that should have ended it. */
const SURVIVED = 99;

const HOLD = `
import { writeSync } from "node:fs";
import { Client } from "./build/src/node.js";
const [, url, prefix] = process.argv;
const dd = new Client(url);
const lease = await dd.lock(prefix + "lock", { ttl: "1h" });
lease.signal.addEventListener("abort", () => writeSync(1, "aborted"));
const session = await dd.session({ ttl: "1h" });
await session.lock(prefix + "in a session");
void dd.once(prefix + "task", () => new Promise(() => {}), { ttl: "1h" });
void dd.lock("taken", { ttl: "1h" }).catch(() => {});
while ((await dd.task(prefix + "task"))?.status !== "running" || (await dd.get("taken")).queueLength === 0) await new Promise((resolve) => setTimeout(resolve, 5));
console.log("ready");
`;

/** Imitates the signal-exit package. If it is the only listener, it terminates the process unless `onExit` objects. */
const SIGNAL_EXIT = `
const emitter = (globalThis[Symbol.for("signal-exit emitter")] = { count: 1 });
process.on("SIGTERM", function listen() {
	if (process.listeners("SIGTERM").length !== emitter.count) return;
	process.off("SIGTERM", listen);
	emitter.count = 0;
	if (!globalThis.onExit?.()) process.kill(process.pid, "SIGTERM");
});
`;

/** Imitates process 1, which survives a signal that it has no handler for. */
const AS_PID_1 = `
Object.defineProperty(process, "pid", { value: 1 });
process.kill = () => setImmediate(() => process.exit(${SURVIVED}));
`;

/** Imitates Windows, which delivers SIGHUP when the console closes, but cannot send it. */
const AS_WINDOWS = `
Object.defineProperty(process, "platform", { value: "win32" });
process.kill = () => { throw new Error("kill ENOSYS"); };
`;

/** Imitates Sentry's `includeLocalVariables`: a worker thread inspects the process until it exits. */
const INSPECTED = `
(await import("node:inspector")).open(0, "127.0.0.1");
const monitor = new (await import("node:worker_threads")).Worker(\`
	const session = new (require("node:inspector").Session)();
	session.connectToMainThread();
	session.post("Debugger.enable", () => require("node:worker_threads").parentPort.postMessage("ready"));
	setInterval(() => {}, 1e6);
\`, { eval: true, execArgv: [] });
process.on("exit", () => monitor.terminate());
await new Promise((resolve) => monitor.once("message", resolve));
`;

/** Lifts the time limits of the releases at exit, which a busy machine can exceed. */
const WITHOUT_TIME_LIMITS = `
const { wait } = Atomics;
Atomics.wait = (array, index, value) => wait(array, index, value, ${TIMEOUT});
const now = performance.now();
performance.now = () => now;
`;

interface Exit {
	readonly end: string;
	readonly script: string;
	readonly signal?: NodeJS.Signals;
	readonly want: number | NodeJS.Signals;
}

const EXITS: readonly Exit[] = [
	{ end: "process.exit", script: "process.exit(3);", want: 3 },
	{ end: "an uncaught error", script: 'setTimeout(() => { throw new Error("as planned"); });', want: 1 },
	{ end: "an unhandled rejection", script: 'void Promise.reject(new Error("as planned"));', want: 1 },
	{ end: "SIGINT", script: "setInterval(() => {}, 1e6);", signal: "SIGINT", want: "SIGINT" },
	{ end: "SIGTERM", script: "setInterval(() => {}, 1e6);", signal: "SIGTERM", want: "SIGTERM" },
	{ end: "SIGTERM beside signal-exit", script: `${SIGNAL_EXIT}setInterval(() => {}, 1e6);`, signal: "SIGTERM", want: "SIGTERM" },
	{ end: "SIGTERM to the first process of a container", script: `${AS_PID_1}setInterval(() => {}, 1e6);`, signal: "SIGTERM", want: 143 },
	{ end: "a closed console on Windows", script: `${AS_WINDOWS}setInterval(() => {}, 1e6);`, signal: "SIGHUP", want: 129 },
	{ end: "the application's own signal listener", script: 'process.on("SIGTERM", () => process.exit(4));', signal: "SIGTERM", want: 4 },
	{ end: "a listener that raises the signal again", script: 'process.once("SIGTERM", () => process.kill(process.pid));', signal: "SIGTERM", want: "SIGTERM" },
	{ end: "SIGTERM after a listener was removed", script: 'const f = () => {}; process.on("SIGTERM", f); setImmediate(() => process.off("SIGTERM", f).kill(process.pid));', want: "SIGTERM" },
];

/** Defines a listener that works for a moment, and then reports whether its lease has lasted. */
const DRAIN = `
const drain = () => setTimeout(() => process.exit(lease.signal.aborted ? ${LEASE_ENDED} : ${DRAINED}), 50);
`;

interface Listener {
	readonly name: string;
	/** Listens for SIGTERM. It can use `drain`, the `lease`, and the timer `busy`, which keeps the process alive. */
	readonly script: string;
	/** How a process without this client would end. */
	readonly want: number | NodeJS.Signals;
}

const LISTENERS: readonly Listener[] = [
	{ name: "once", script: 'process.once("SIGTERM", drain);', want: DRAINED },
	{ name: "prependOnceListener", script: 'process.prependOnceListener("SIGTERM", drain);', want: DRAINED },
	{
		name: "a listener that removes itself",
		script: `
			process.on("SIGTERM", function listen() {
				process.off("SIGTERM", listen);
				drain();
			});`,
		want: DRAINED,
	},
	{
		name: "a listener that acts only if it is alone",
		script: `
			process.on("SIGTERM", () => {
				process.exit(process.listenerCount("SIGTERM") === 1 ? ${DRAINED} : ${NOT_ALONE});
			});`,
		want: DRAINED,
	},
	{
		name: "a listener that drains and raises the signal again",
		script: `
			process.once("SIGTERM", async () => {
				await lease.release();
				clearInterval(busy);
				setTimeout(() => process.kill(process.pid), 20);
			});`,
		want: "SIGTERM",
	},
	{
		name: "once, before signal-exit",
		script: `
			process.once("SIGTERM", drain);
			${SIGNAL_EXIT}`,
		want: "SIGTERM",
	},
	{
		name: "a handler of signal-exit that keeps the process alive",
		script: `
			${SIGNAL_EXIT}
			globalThis.onExit = drain;`,
		want: DRAINED,
	},
	{
		name: "a listener that replaces that of signal-exit",
		script: `
			${SIGNAL_EXIT}
			process.removeAllListeners("SIGTERM");
			process.on("SIGTERM", drain);`,
		want: DRAINED,
	},
	{
		name: "a listener that calls the earlier ones",
		script: `
			const earlier = process.listeners("SIGTERM");
			process.on("SIGTERM", (signal) => {
				for (const listener of earlier) listener(signal);
				drain();
			});`,
		want: DRAINED,
	},
	{
		name: "a listener that is called at once",
		script: `
			process.on("SIGTERM", drain);
			if (process.listenerCount("SIGTERM") > 1) process.emit("SIGTERM", "SIGTERM");`,
		want: DRAINED,
	},
	{
		name: "a second copy of the client",
		script: `
			const copy = await import("./dist/node.mjs");
			await new copy.Client(process.argv[1]).lock(process.pid + " too");`,
		want: "SIGTERM",
	},
];

describe("a signal has the effect that it would have without the client", needsServer, () => {
	let server: Server;
	before(async () => (server = await new Server().start().ready()));

	for (const { name, script: listen, want } of LISTENERS) {
		it(name, async () => {
			const lock = "const lease = await new Client(process.argv[1]).lock(String(process.pid));";
			for (const steps of [listen + lock, lock + listen]) {
				const script = `import { Client } from "./build/src/node.js";
					${DRAIN}
					${steps}
					const busy = setInterval(() => {}, 1e6);
					process.kill(process.pid);`;
				const child = spawn(process.execPath, ["--input-type=module", "--eval", script, server.url], { timeout: TIMEOUT, killSignal: "SIGKILL" });
				const [code, by] = (await once(child, "exit")) as [number | null, NodeJS.Signals | null];
				assert.equal(code ?? by, want, steps);
			}
		});
	}

	// Signals the process in the middle of synchronous work, which must not go on.
	const KILL = `process.kill(process.pid); process.reallyExit(${SURVIVED});`;
	for (const [name, steps] of Object.entries({
		"after a release": `await dd.withLock(name, () => {}); ${KILL}`,
		"after a close": `await dd.lock(name); await dd.close(); ${KILL}`,
		"after many locks and a close": `for (let i = 0; i < 50; i++) await dd.withLock(name, () => {}); await dd.close(); ${KILL}`,
		"at the end, after many locks": "for (let i = 0; i < 50; i++) await dd.withLock(name, () => {}); process.kill(process.pid);",
		"after a release, with timers that were mocked before the import": `(await import("node:test")).mock.timers.enable();
			await new (await import("./dist/node.mjs")).Client(url).withLock(name, () => {}); ${KILL}`,
		"after a task": `await dd.once(name, () => {}); ${KILL}`,
		"after a try that failed": `await dd.lock(name); await dd.close(); await new Client(url).tryLock(name); ${KILL}`,
		"under a lock, at the latest when it is released": `await dd.withLock(name, () => process.kill(process.pid)); process.reallyExit(${SURVIVED});`,
	})) {
		it(`in synchronous work ${name}`, async () => {
			const script = `import { Client } from "./build/src/node.js"; const [, url, name] = process.argv; const dd = new Client(url); ${steps}`;
			const child = spawn(process.execPath, ["--input-type=module", "--eval", script, server.url, name], { timeout: TIMEOUT, killSignal: "SIGKILL" });
			assert.deepEqual(await once(child, "exit"), [null, "SIGTERM"]);
		});
	}
});

describe("an exit stops the work and gives up queue positions, but releases no lease", { ...needsServer, concurrency: false }, () => {
	let server: Server;
	before(async () => (server = await new Server().start().ready()));

	for (const { end, script, signal, want } of EXITS) {
		it(end, async () => {
			await using dd = server.client();
			const taken = await dd.lock("taken");
			const child = spawn(process.execPath, ["--input-type=module", "--eval", HOLD + script, server.url, `${end}/`], { stdio: ["ignore", "pipe", "pipe"] });
			let output = "";
			for (const stream of [child.stdout, child.stderr]) stream.setEncoding("utf8").on("data", (text: string) => (output += text));
			const ended = once(child, "close") as Promise<[number | null, NodeJS.Signals | null]>;
			if (signal) {
				await eventually("the process is ready", () => output.includes("ready") || child.exitCode !== null);
				child.kill(signal);
			}
			const [code, by] = await ended;
			assert.equal(code ?? by, want, output);

			assert.match(output, /aborted/);
			assert.equal(output.match(/exiting without releasing lock ".*lock", token \d+, and 1 more\./g)?.length, 1, output);
			for (const name of ["lock", "in a session"]) assert.ok((await dd.get(`${end}/${name}`)).held, `${name} was released`);
			assert.equal((await dd.task(`${end}/task`))?.status, "running");
			assert.equal((await dd.get("taken")).queueLength, 0, "the waiter is still queued");
			await taken.release();
		});
	}

	it("SIGTERM while an agent inspects the process", { skip: !("getBuiltinModule" in process) }, async () => {
		await using dd = server.client();
		const script = `import { Client } from "./build/src/node.js"; ${INSPECTED}
			await new Client(process.argv[1]).lock("inspected", { ttl: "1h" });
			console.log("ready");`;
		const child = spawn(process.execPath, ["--input-type=module", "--eval", script, server.url], { timeout: TIMEOUT, killSignal: "SIGKILL" });

		child.stdout.once("data", () => child.kill("SIGTERM"));

		assert.deepEqual(await once(child, "exit"), [143, null]);
		assert.equal((await dd.get("inspected")).held, true);
	});

	for (const [end, script] of [
		["the end of the event loop", ""],
		["process.exit", "process.exit()"],
		["SIGTERM", "process.kill(process.pid); setInterval(() => {}, 1e6)"],
		["SIGTERM beside signal-exit", `${SIGNAL_EXIT} process.kill(process.pid); setInterval(() => {}, 1e6)`],
		["an uncaught error", 'setTimeout(() => { throw new Error("as planned"); })'],
	] as const) {
		it(`even if its block unwinds at ${end}`, async () => {
			await using dd = server.client();
			const program = `import { Client } from "./build/src/node.js";
				await new Client(process.argv[1]).withLock("${end}", (_, signal) => new Promise((_, reject) => {
					signal.addEventListener("abort", reject);
					${script};
				}), { ttl: "1h" });`;

			await once(spawn(process.execPath, ["--input-type=module", "--eval", program, server.url]), "exit");

			assert.equal((await dd.get(end)).held, true);
		});
	}

	it("and sends the report of a task that has finished", async () => {
		await using dd = server.client();
		const script = `import { Client } from "./build/src/node.js";
			${WITHOUT_TIME_LIMITS}
			await new Client(process.argv[1]).once("finished", () => process.nextTick(process.exit), { ttl: "1h" });`;

		await once(spawn(process.execPath, ["--input-type=module", "--eval", script, server.url]), "exit");

		assert.equal((await dd.task("finished"))?.status, "done");
	});

	it("and sends that report to a server that only the application's default CAs trust", async () => {
		const [secure, { ca }] = await startSecureServer();
		await using dd = secure.client({ ca });
		const script = `import { Client } from "./build/src/node.js";
			${WITHOUT_TIME_LIMITS}
			(await import("node:tls")).setDefaultCACertificates([${JSON.stringify(ca)}]);
			await new Client(process.argv[1]).once("finished", () => process.nextTick(process.exit), { ttl: "1h" });`;

		await once(spawn(process.execPath, ["--input-type=module", "--eval", script, secure.url]), "exit");

		assert.equal((await dd.task("finished"))?.status, "done");
	});

	for (const [what, steps] of Object.entries({
		"a lease whose lock key was supplied": "await dd.lock(name, { key: dd.newKey() });",
		"a lease whose lock key was read": "(await dd.lock(name)).key;",
		"a session whose ID was supplied": "await (await dd.session({ key: dd.newKey() })).lock(name);",
		"a session whose ID was read": "(await dd.session()).id;",
		"a task claim": "await dd.once(name, () => process.exit());",
	})) {
		it(`without a warning for ${what}`, async () => {
			const script = `import { Client } from "./build/src/node.js"; const [, url, name] = process.argv; const dd = new Client(url); ${steps}`;
			const { stderr } = await promisify(execFile)(process.execPath, ["--input-type=module", "--eval", script, server.url, what]);
			assert.equal(stderr, "");
		});
	}

	it("of all clients over a few connections, past a server that is down", async () => {
		const queued = new Set<unknown>();
		const released = new Set<unknown>();
		const connections = new Set<unknown>();
		const fake = createServer((request, response) => {
			void json(request).catch(() => ({})).then((body) => {
				if (request.url?.startsWith("/down")) return void response.writeHead(503).end();
				if (request.method === "DELETE") {
					released.add(request.headers["lock-key"]);
					connections.add(request.socket);
				}
				const isQueued = request.method === "POST" && !queued.has(request.url);
				if (isQueued) queued.add(request.url);
				// Each waiter gets its queue position, and no response to its next poll.
				if (isQueued || request.method !== "POST") response.end(JSON.stringify({ ...(body as object), waiting: true }));
			});
		});
		await once(fake.listen(0, "127.0.0.1"), "listening");
		const script = `import { Client } from "./build/src/node.js";
			const dd = new Client([process.argv[1] + "/down", process.argv[1]]);
			for (let i = 0; i < 100; i++) await new Promise((onPlace) => void dd.lock(String(i), { onPlace }));
			await new Promise((onPlace) => void new Client(process.argv[1]).lock("of another client", { onPlace }));
			${WITHOUT_TIME_LIMITS}
			process.exit();`;
		await once(spawn(process.execPath, ["--input-type=module", "--eval", script, `http://127.0.0.1:${String((fake.address() as AddressInfo).port)}`]), "exit");
		fake.close();
		assert.equal(released.size, 101);
		assert.ok(connections.size <= 50, `${String(connections.size)} connections`);
	});

	it("and an unresponsive server does not block the exit", async () => {
		const silent = await new Server().start().ready();
		const script = `import { Client } from "./build/src/node.js";
			const dd = new Client(process.argv[1], { retryTimeout: "1h", tryTimeout: "1h" });
			await dd.lock("lock", { ttl: "1h" });
			void dd.lock("lock");
			process.kill(Number(process.argv[2]), "SIGSTOP");
			process.exit(4);`;
		const child = spawn(process.execPath, ["--input-type=module", "--eval", script, silent.url, String(silent.pid)], { timeout: TIMEOUT, killSignal: "SIGKILL" });
		const ended = await once(child, "exit");
		silent.signal("SIGCONT");
		assert.deepEqual(ended, [4, null]);
	});
});
