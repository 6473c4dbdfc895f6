// Starts servers and a browser for the console tests.
import assert from "node:assert/strict";
import { execFile, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, readFile, rm } from "node:fs/promises";
import http from "node:http";
import https from "node:https";
import { createRequire } from "node:module";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { json } from "node:stream/consumers";
import { chromium } from "playwright-core";

export const program = process.env.DOUBLEDUTCH_PROGRAM ?? "doubledutch";

/** An API key for servers. A server that has it in its flags uses it for the test's own requests. */
export const apiKey = "correct-horse-battery-staple";

/** The timeout for page operations, in ms. It is generous so that only a hang exceeds it. */
export const timeout = 120_000;

/** @type {WeakMap<object, (() => unknown)[]>} */
const cleanupsByTest = new WeakMap();

/**
 * Registers a cleanup function. They run in reverse order after the test, and all of them run even
 * if one fails, because a server that is left running would keep Node alive.
 * @param {import("node:test").TestContext} t @param {() => unknown} cleanup
 */
export function addCleanup(t, cleanup) {
	const cleanups = cleanupsByTest.get(t) ?? [];
	const runAll = async () => {
		try { await cleanups.pop()?.(); } finally { if (cleanups.length > 0) await runAll(); }
	};
	if (cleanups.length === 0) t.after(runAll);
	cleanupsByTest.set(t, cleanups);
	cleanups.push(cleanup);
}

/** A server that the test started. */
export class Server {
	/** @param {string[]} flags in addition to --listen */
	constructor(...flags) {
		this.flags = flags;
		this.address = "127.0.0.1:0";
	}

	/** Starts the server. After a stop, it restarts on the same address. */
	async start() {
		this.process = spawn(program, ["serve", "--log-level", "error", "--listen", this.address, ...this.flags],
			{ stdio: ["ignore", "pipe", "inherit"], env: { PATH: process.env.PATH, HOME: process.env.HOME } });
		for await (const line of createInterface(this.process.stdout)) {
			const url = /serves on (https?:\/\/\S+)/.exec(line)?.[1];
			if (!url) continue;
			this.url = url;
			this.address = new URL(url).host;
			this.process.stdout.resume();
			return this;
		}
		throw new Error(`${program} serve exited before it started listening`);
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
	 * Sends an API request and returns the JSON response, with the HTTP status in the field "http".
	 * @param {string} method @param {string} path
	 * @param {object} [body] @param {Record<string, string>} [headers]
	 */
	async request(method, path, body, headers = {}) {
		if (this.flags.includes(apiKey)) headers = { Authorization: "Bearer " + apiKey, ...headers };
		const sent = (this.ca ? https : http).request(this.url + path, { method, ca: this.ca, headers: { "Content-Type": "application/json", ...headers } });
		const [response] = await once(sent.end(body && JSON.stringify(body)), "response");
		return { http: response.statusCode, ...await json(response) };
	}

	/**
	 * Runs the command line against this server.
	 * @param {string[]} args @returns {Promise<{code: number, stdout: string}>}
	 */
	command(...args) {
		const env = { DOUBLEDUTCH_SERVER: this.url, DOUBLEDUTCH_CA_CERT: this.caFile ?? "" };
		return new Promise((resolve) => { execFile(program, args, { env: { ...env, PATH: process.env.PATH } }, (error, stdout) => resolve({ code: error?.code ?? 0, stdout })); });
	}

	/** @param {string} name @param {object} [options] */
	acquire(name, options = {}) {
		return this.request("POST", "/v1/locks/" + encodeURIComponent(name), options);
	}

	/** @param {string} name @param {string} key */
	release(name, key) {
		return this.request("DELETE", "/v1/locks/" + encodeURIComponent(name), undefined, { "Lock-Key": key });
	}
}

/**
 * Starts a server for one test.
 * @param {import("node:test").TestContext} t @param {string[]} flags
 */
export async function serve(t, ...flags) {
	const server = new Server("--volatile", ...flags);
	addCleanup(t, () => server.stop("SIGKILL"));
	return server.start();
}

/**
 * Starts a three-node cluster with TLS for one test.
 * @param {import("node:test").TestContext} t @param {string[]} flags
 */
export async function cluster(t, ...flags) {
	const dir = await mkdtemp(join(tmpdir(), "console-"));
	const ports = await freePorts(3);
	const all = ports.map((port, i) => `n${i + 1}=127.0.0.1:${port}`).join(",");
	execFileSync(program, ["cluster", "certs", dir, "n1", "n2", "n3", "--host", "127.0.0.1"], { stdio: "pipe" });
	const caFile = join(dir, "ca.pem"), ca = await readFile(caFile);
	const nodes = ports.map((port, i) => {
		const name = `n${i + 1}`, cert = join(dir, name + ".pem"), key = join(dir, name + "-key.pem");
		return Object.assign(new Server("--name", name, "--data-dir", join(dir, name), "--cluster-listen", `127.0.0.1:${port}`, "--cluster", all,
			"--cluster-cert", cert, "--cluster-key", key, "--cluster-ca", caFile, "--tls-cert", cert, "--tls-key", key, ...flags), { name, ca, caFile });
	});
	addCleanup(t, async () => {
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
 * Opens a page in an isolated browser context. The test fails if the page logs an error or warning
 * that does not match options.expectedErrors. With options.clock, the page's clock stands still at
 * that time until the test advances it.
 * @param {import("node:test").TestContext} t
 * @param {string} url
 * @param {import("playwright-core").BrowserContextOptions & {expectedErrors?: RegExp, clock?: number}} [options]
 */
export async function open(t, url, { expectedErrors, clock, ...options } = {}) {
	browser ??= chromium.launch({ executablePath: process.env.CHROMIUM ?? "/usr/bin/chromium-headless-shell", args: ["--no-sandbox"] });
	const context = await (await browser).newContext({ locale: "en-GB", ignoreHTTPSErrors: true, ...options });
	context.setDefaultTimeout(timeout);
	const page = await context.newPage();
	const messages = [];
	page.on("pageerror", (e) => messages.push(String(e)));
	page.on("dialog", (d) => { messages.push("a dialog: " + d.message()); void d.dismiss(); });
	page.on("console", (m) => { if (["error", "warning"].includes(m.type())) messages.push(m.text()); });
	addCleanup(t, async () => {
		await context.close();
		const unexpected = messages.filter((text) => !expectedErrors?.test(text));
		if (unexpected.length === 0) return;
		const text = "unexpected errors in the browser:\n" + unexpected.join("\n");
		console.error(text); // Node drops this error if the test has already failed
		throw new Error(text);
	});
	if (clock !== undefined) {
		await page.clock.install({ time: clock - timeout });
		await page.clock.pauseAt(clock);
		await page.addInitScript(countRequests);
	}
	await page.goto(url);
	return page;
}

/**
 * Enters a secret in the sign-in dialog, and waits until the server has accepted it.
 * @param {import("playwright-core").Page} page @param {string} secret
 */
export async function signIn(page, secret) {
	const field = page.getByRole("textbox", { name: "API key or access token" });
	await field.fill(secret);
	await field.press("Enter");
	await field.waitFor({ state: "detached" });
}

/** Returns the status in the header, such as "live". @param {import("playwright-core").Page} page */
export const status = (page) => page.locator("#live").innerText();

/** Runs in the page, and counts its requests. One is finished when the page has read the response. */
function countRequests() {
	const { fetch } = globalThis, requests = globalThis.requests = { started: 0, finished: 0 };
	globalThis.fetch = async (...args) => {
		requests.started++;
		try {
			const response = await fetch(...args), text = await response.text();
			return Object.assign(response, { text: async () => text });
		} finally {
			requests.finished++;
		}
	};
}

/** Waits until a page with a fake clock has rendered all responses. @param {import("playwright-core").Page} page */
export async function idle(page) {
	for (const end = Date.now() + timeout; await page.evaluate("requests.finished < requests.started");) {
		if (Date.now() > end) throw new Error("a request of the page has not finished");
	}
}

/**
 * Advances a page's fake clock to its next refresh, and waits for that to finish.
 * @param {import("playwright-core").Page} page
 */
export async function nextRefresh(page) {
	await idle(page);
	const started = () => page.evaluate("requests.started"), before = await started();
	for (let seconds = 0; await started() === before; seconds++) {
		assert.ok(seconds < 6, "the page has stopped refreshing");
		await page.clock.runFor(1000);
	}
	await idle(page);
}

/**
 * Asserts that a page passes axe-core's checks, which need a running clock and the option bypassCSP.
 * @param {import("playwright-core").Page} page @param {string} [message]
 */
export async function assertAccessible(page, message) {
	if (!await page.evaluate("'axe' in globalThis")) await page.evaluate(await readFile(createRequire(import.meta.url).resolve("axe-core/axe.min.js"), "utf8"));
	const { violations } = await page.evaluate(() => globalThis.axe.run());
	assert.deepEqual(violations.map((v) => `${v.id}: ${v.nodes.map((n) => n.html).join(" ")}`), [], message);
}
