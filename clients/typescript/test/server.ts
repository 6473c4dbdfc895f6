// Starts real servers from the binary in $DOUBLEDUTCH_PROGRAM.
import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { Client, type NodeClientOptions } from "../src/node.js";

/** The path of the server binary. */
export const binary = process.env["DOUBLEDUTCH_PROGRAM"] ?? "";

/** Test options that skip the test if there is no server binary. */
export const needsServer = binary ? {} : { skip: "set DOUBLEDUTCH_PROGRAM, or run go test -tags clients ./test/clients/typescript" };

/** A deadline that only a hang misses. */
export const TIMEOUT = 60_000;

/** Removes the environment variables whose names match, and returns them. */
function removeVariables(names: RegExp): NodeJS.ProcessEnv {
	const removed = Object.entries(process.env).filter(([name]) => names.test(name));
	for (const [name] of removed) Reflect.deleteProperty(process.env, name);
	return Object.fromEntries(removed);
}

/** The contributor's proxy variables, which npm may need, but which must not reach a client. */
export const proxyVariables = removeVariables(/^(http|https|all|no)_proxy$/i);
// In a git hook, GIT_DIR would direct a test's git commands to the contributor's repository.
removeVariables(/^(DOUBLEDUTCH|OTEL|GIT)_/);

const servers = new Set<Server>();
after(async () => {
	for (const server of servers) await server.clean();
});

// The watchdog ends a test that hangs without running the hook above.
process.on("exit", () => {
	for (const server of servers) server.signal("SIGKILL");
});

let addresses = 1;

/** Returns a loopback address unique to this process, so its ports stay free during restarts. */
export function uniqueAddress(): string {
	return `127.${String(1 + (process.pid % 250))}.${String(Math.floor(process.pid / 250) % 250)}.${String(++addresses)}`;
}

/** Polls `probe` until it returns a value other than `undefined` or `false`. */
export async function eventually<T>(what: string, probe: () => Promise<T | undefined | false> | T | undefined | false): Promise<T> {
	for (const end = Date.now() + TIMEOUT; Date.now() < end; ) {
		const found = await probe();
		if (found !== undefined && found !== false) return found;
		await sleep(10);
	}
	throw new Error(`timed out waiting until ${what}`);
}

/** A server process that can be stopped and restarted. */
export class Server {
	readonly url: string;
	readonly #listen: string;
	readonly #dir = mkdtempSync(join(tmpdir(), "doubledutch-typescript"));
	readonly dataDir = join(this.#dir, "data");
	readonly #flags: readonly string[];
	#process: ChildProcess | undefined;
	/** The length of the log when the process was started. */
	#logStart = 0;

	constructor(flags: readonly string[] = ["--volatile"], scheme = "http") {
		this.#listen = `${uniqueAddress()}:7333`;
		this.url = `${scheme}://${this.#listen}`;
		this.#flags = flags.includes("--volatile") ? flags : [...flags, "--data-dir", this.dataDir];
	}

	start(): this {
		servers.add(this);
		const log = openSync(join(this.#dir, "log"), "a");
		this.#logStart = this.#wholeLog().length;
		this.#process = spawn(binary, ["serve", "--listen", this.#listen, ...this.#flags], { stdio: ["ignore", log, log] });
		closeSync(log);
		return this;
	}

	async ready(): Promise<this> {
		await eventually("the server is ready", async () => {
			assert.equal(this.#process?.exitCode, null, this.log());
			// Until then, a response could come from a contributor's own server on all addresses.
			if (!this.#wholeLog().includes('"msg":"serving"', this.#logStart)) return false;
			if (this.url.startsWith("https")) return true;
			return fetch(`${this.url}/readyz`).then(
				({ ok }) => ok,
				() => false,
			);
		});
		return this;
	}

	log(): string {
		return this.#wholeLog().slice(-4_000);
	}

	#wholeLog(): string {
		return readFileSync(join(this.#dir, "log"), "utf8");
	}

	get pid(): number {
		return this.#process?.pid ?? 0;
	}

	signal(name: NodeJS.Signals): void {
		this.#process?.kill(name);
	}

	/** Signals the process and waits for it to exit. */
	async end(name: NodeJS.Signals): Promise<void> {
		const ended = new Promise((resolve) => this.#process?.once("exit", resolve));
		if (this.#process?.exitCode !== null || this.#process.signalCode !== null) return;
		this.signal(name);
		await ended;
	}

	/** Kills the process and deletes its data, after the file's tests have finished. */
	async clean(): Promise<void> {
		await this.end("SIGKILL");
		rmSync(this.#dir, { recursive: true, force: true });
	}

	client(options: NodeClientOptions = {}): Client {
		return new Client(this.url, options);
	}

	/** Sends a request without the client under test. */
	async request(method: string, path: string, body?: object): Promise<unknown> {
		return (await this.#fetch(method, path, body)).json();
	}

	/** Fails if a lease has expired. A wait can outlast the TTL, so an expiry could pass for a release. */
	async assertNoExpiry(): Promise<void> {
		const metrics = await (await this.#fetch("GET", "/metrics")).text();
		assert.equal(/^doubledutch_expiries_total (.*)$/m.exec(metrics)?.[1], "0", "a lease has expired");
	}

	#fetch(method: string, path: string, body?: object): Promise<Response> {
		const key = this.#flags[this.#flags.indexOf("--api-key") + 1] ?? "";
		const headers = { Authorization: `Bearer ${key}`, ...(body && { "Content-Type": "application/json" }) };
		return fetch(this.url + path, { method, headers, ...(body && { body: JSON.stringify(body) }) });
	}

	/** Force-releases a lock, as an operator would. */
	async breakLock(name: string): Promise<void> {
		await this.request("DELETE", `/v1/locks/${encodeURIComponent(name)}/holders?owner=ops&reason=it+hangs&now=true`);
	}
}

/** A three-node cluster. */
export class Cluster {
	readonly nodes: readonly Server[];

	constructor() {
		const peers = [uniqueAddress(), uniqueAddress(), uniqueAddress()].map((address) => `${address}:7334`);
		const members = peers.map((peer, i) => `n${i}=${peer}`).join(",");
		this.nodes = peers.map((peer, i) => new Server(["--name", `n${i}`, "--cluster-listen", peer, "--cluster", members]));
	}

	async start(): Promise<this> {
		for (const node of this.nodes) node.start();
		for (const node of this.nodes) await node.ready();
		return this;
	}

	get urls(): string[] {
		return this.nodes.map(({ url }) => url);
	}
}
