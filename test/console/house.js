// Servers, clients and a browser for the tests of the console.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, rm } from "node:fs/promises";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { chromium } from "playwright-core";

const program = process.env.DOUBLEDUTCH_PROGRAM ?? "doubledutch";

/** What a page may take at most on a busy machine. Only something that hangs misses it. */
export const patience = 120_000;

/** @type {WeakMap<object, (() => unknown)[]>} */
const toEnd = new WeakMap();

/**
 * Has end called after the test, what was begun last first. All are called also if one fails: a server that is left keeps Node alive.
 * @param {import("node:test").TestContext} t @param {() => unknown} end
 */
function later(t, end) {
	const ends = toEnd.get(t) ?? [];
	const endAll = async () => {
		try { await ends.pop()?.(); } finally { if (ends.length > 0) await endAll(); }
	};
	if (ends.length === 0) t.after(endAll);
	toEnd.set(t, ends);
	ends.push(end);
}

/** A server that the test started. */
export class Server {
	/** @param {string[]} flags beside --listen */
	constructor(...flags) {
		this.flags = flags;
		this.address = "127.0.0.1:0";
	}

	/** Starts it; after a stop, at the same address again. */
	async start() {
		this.process = spawn(program, ["serve", "--log-level", "error", "--listen", this.address, ...this.flags],
			{ stdio: ["ignore", "pipe", "inherit"], env: { PATH: process.env.PATH, HOME: process.env.HOME } });
		for await (const line of createInterface(this.process.stdout)) {
			const url = /serves on (http:\/\/\S+)/.exec(line)?.[1];
			if (!url) continue;
			this.url = url;
			this.address = url.slice("http://".length);
			this.process.stdout.resume();
			return this;
		}
		throw new Error(`${program} serve ended before it listened`);
	}

	/** @param {NodeJS.Signals} signal */
	async stop(signal = "SIGTERM") {
		const { process: p } = this;
		if (!p || p.exitCode !== null || p.signalCode !== null) return;
		const ended = once(p, "exit");
		p.kill(signal);
		await ended;
	}

	/**
	 * Sends a request as a client does, and returns its JSON, with the HTTP status as http.
	 * @param {string} method @param {string} path @param {object} [body] @param {Record<string, string>} [headers]
	 */
	async ask(method, path, body, headers = {}) {
		const answer = await fetch(this.url + path, { method, headers: { "Content-Type": "application/json", ...headers }, body: body && JSON.stringify(body) });
		return { http: answer.status, ...await answer.json() };
	}

	/** @param {string} name @param {object} [wish] */
	acquire(name, wish = {}) {
		return this.ask("POST", "/v1/locks/" + encodeURIComponent(name), wish);
	}

	/** @param {string} name @param {string} key */
	release(name, key) {
		return this.ask("DELETE", "/v1/locks/" + encodeURIComponent(name), undefined, { "Lock-Key": key });
	}
}

/** Starts a server for one test. @param {import("node:test").TestContext} t @param {string[]} flags */
export async function serve(t, ...flags) {
	const server = new Server("--volatile", ...flags);
	later(t, () => server.stop("SIGKILL"));
	return server.start();
}

/** Starts a cluster of three for one test. @param {import("node:test").TestContext} t */
export async function cluster(t) {
	const dir = await mkdtemp(join(tmpdir(), "console-"));
	const ports = await freePorts(3);
	const all = ports.map((port, i) => `n${i + 1}=127.0.0.1:${port}`).join(",");
	const nodes = ports.map((port, i) => new Server("--name", `n${i + 1}`, "--data-dir", join(dir, `n${i + 1}`),
		"--cluster-listen", `127.0.0.1:${port}`, "--cluster", all, "--insecure"));
	later(t, async () => {
		await Promise.all(nodes.map((n) => n.stop("SIGKILL")));
		await rm(dir, { recursive: true });
	});
	await Promise.all(nodes.map((n) => n.start()));
	return nodes;
}

/** @param {number} n */
async function freePorts(n) {
	const listeners = Array.from({ length: n }, () => createServer().listen(0, "127.0.0.1"));
	await Promise.all(listeners.map((l) => once(l, "listening")));
	const ports = listeners.map((l) => l.address().port);
	await Promise.all(listeners.map((l) => once(l.close(), "close")));
	return ports;
}

/** @type {Promise<import("playwright-core").Browser> | undefined} */
let browser;

export async function closeBrowser() {
	await (await browser)?.close();
}

/**
 * Opens a page in a tab that shares nothing with others. The test fails if the page complains to the browser's console.
 * @param {import("node:test").TestContext} t
 * @param {string} url
 * @param {import("playwright-core").BrowserContextOptions & {complaints?: RegExp}} [options] complaints: those that the test expects
 */
export async function open(t, url, { complaints, ...options } = {}) {
	browser ??= chromium.launch({ executablePath: process.env.CHROMIUM ?? "/usr/bin/chromium", args: ["--no-sandbox"] });
	const context = await (await browser).newContext({ locale: "en-GB", ...options });
	context.setDefaultTimeout(patience);
	const page = await context.newPage();
	const heard = [];
	page.on("pageerror", (e) => heard.push(String(e)));
	page.on("dialog", (d) => { heard.push("a dialog: " + d.message()); void d.dismiss(); });
	page.on("console", (m) => { if (["error", "warning"].includes(m.type())) heard.push(m.text()); });
	later(t, async () => {
		await context.close();
		const bad = heard.filter((text) => !complaints?.test(text));
		if (bad.length === 0) return;
		const text = "the browser complains:\n" + bad.join("\n");
		console.error(text); // if the test has failed already, Node tells nothing of this error
		throw new Error(text);
	});
	await page.goto(url);
	return page;
}
