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

for (const name of Object.keys(process.env)) if (name.startsWith("DOUBLEDUTCH_")) Reflect.deleteProperty(process.env, name);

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

	constructor(flags: readonly string[] = ["--volatile"], scheme = "http") {
		this.#listen = `${uniqueAddress()}:7333`;
		this.url = `${scheme}://${this.#listen}`;
		this.#flags = flags.includes("--volatile") ? flags : [...flags, "--data-dir", this.dataDir];
	}

	start(): this {
		servers.add(this);
		const log = openSync(join(this.#dir, "log"), "a");
		this.#process = spawn(binary, ["serve", "--listen", this.#listen, ...this.#flags], { stdio: ["ignore", log, log] });
		closeSync(log);
		return this;
	}

	async ready(): Promise<this> {
		await eventually("the server is ready", async () => {
			assert.equal(this.#process?.exitCode, null, this.log());
			if (this.url.startsWith("https")) return this.log().includes('"serving"');
			return fetch(`${this.url}/readyz`).then(
				({ ok }) => ok,
				() => false,
			);
		});
		return this;
	}

	log(): string {
		return readFileSync(join(this.#dir, "log"), "utf8").slice(-4_000);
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
		const key = this.#flags[this.#flags.indexOf("--api-key") + 1] ?? "";
		const headers = { Authorization: `Bearer ${key}`, ...(body && { "Content-Type": "application/json" }) };
		return (await fetch(this.url + path, { method, headers, ...(body && { body: JSON.stringify(body) }) })).json();
	}

	/** Force-releases a lock, as an operator would. */
	async breakLock(name: string): Promise<void> {
		await this.request("DELETE", `/v1/locks/${encodeURIComponent(name)}/holders?owner=ops&reason=it+hangs`);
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
