// Tests the client in a real browser, on a site that reverse-proxies /v1 to the server.
import assert from "node:assert/strict";
import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import * as http from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";

import type { Duration } from "../src/browser.js";
import type { Report } from "./page.js";
import { eventually, needsServer, Server } from "./server.js";

const browser = ["chromium", "chromium-browser", "google-chrome"].find((name) => spawnSync(name, ["--version"]).status === 0);
const needsBrowser = browser ? needsServer : { skip: "there is no chromium" };

const PAGE = '<!doctype html><script type="module" src="/test/page.js"></script>';

/** Serves the test page, collects its reports, and proxies /v1 to the server. */
class Site {
	readonly #http = http.createServer((request, response) => void this.#serve(request, response));
	readonly #server: Server;
	readonly #reports: Report[] = [];
	/** The browser's requests and output, for failure messages. */
	readonly log: string[] = [];
	/** Whether a page has started running its script. */
	pageRuns = false;

	constructor(server: Server) {
		this.#server = server;
	}

	async start(): Promise<this> {
		await once(this.#http.listen(0, "127.0.0.1"), "listening");
		return this;
	}

	get origin(): string {
		return `http://127.0.0.1:${(this.#http.address() as AddressInfo).port}`;
	}

	pageFor(server: string, retryTimeout: Duration): string {
		return `${this.origin}/page?${new URLSearchParams({ server, retryTimeout }).toString()}`;
	}

	/** Waits for the open page's report. */
	async report(): Promise<Report> {
		try {
			return await eventually("a page reports", () => this.#reports.shift());
		} catch (error) {
			throw new Error(`${String(error)}\n${this.log.join("\n")}`, { cause: error });
		}
	}

	async #serve(request: http.IncomingMessage, response: http.ServerResponse): Promise<void> {
		const { url = "", method, headers } = request;
		this.log.push(`${new Date().toISOString()} ${method ?? ""} ${url}`);
		const [, source, test] = /^\/(?:src\/([\w/-]+\.js)|test\/(\w+\.js))$/.exec(url) ?? [];
		if (url.startsWith("/v1/")) {
			const passed = http.request(this.#server.url + url, { method, headers }, (upstream) => {
				response.writeHead(upstream.statusCode ?? 502, upstream.headers);
				upstream.pipe(response);
			});
			passed.on("error", () => response.destroy());
			response.on("close", () => passed.destroy());
			request.pipe(passed);
		} else if (url === "/runs") {
			this.pageRuns = true;
			response.end();
		} else if (url === "/report") {
			let text = "";
			for await (const chunk of request) text += String(chunk);
			this.#reports.push(JSON.parse(text) as Report);
			response.end();
		} else if (source ?? test) {
			response.setHeader("Content-Type", "text/javascript");
			response.end(readFileSync(source ? `dist/esm/${source}` : `build/test/${test ?? ""}`));
		} else {
			response.setHeader("Content-Type", "text/html");
			response.end(url.startsWith("/page") ? PAGE : "");
		}
	}

	close(): void {
		this.#http.close();
		this.#http.closeAllConnections();
	}
}

describe("browser", needsBrowser, () => {
	const home = mkdtempSync(join(tmpdir(), "doubledutch-browser"));
	let server: Server;
	let site: Site;
	let chromium: ChildProcess | undefined;
	before(async () => {
		server = await new Server().start().ready();
		site = await new Site(server).start();
	});
	after(async () => {
		await endBrowser();
		site.close();
		await eventually("Chromium's other processes write no more files", () => {
			try {
				rmSync(home, { recursive: true, force: true });
				return true;
			} catch {
				return false;
			}
		});
	});

	const endBrowser = async () => {
		if (chromium?.exitCode === null && chromium.kill("SIGTERM")) await once(chromium, "exit");
	};

	/**
	 * Opens a page in a new browser. If the machine's network changes meanwhile, Chromium may fail
	 * to load the scripts, so this retries with another browser.
	 */
	async function open(page: string): Promise<void> {
		const quiet = ["background-networking", "component-update", "sync", "gpu", "quic", "default-apps", "extensions"].map((what) => `--disable-${what}`);
		const noOtherHosts = "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.*";
		// Chromium refuses to run as root with its sandbox.
		const asRoot = process.getuid?.() === 0 ? ["--no-sandbox"] : [];
		const flags = ["--headless", "--enable-logging=stderr", "--no-first-run", ...quiet, noOtherHosts, ...asRoot];
		for (let left = 3; ; left--) {
			await endBrowser();
			site.pageRuns = false;
			const profile = `--user-data-dir=${mkdtempSync(join(home, "profile"))}`;
			chromium = spawn(browser ?? "", [...flags, profile, page], { stdio: ["ignore", "ignore", "pipe"] });
			chromium.stderr?.on("data", (output) => site.log.push(String(output).trimEnd()));
			try {
				await eventually("a page runs", () => site.pageRuns);
				return;
			} catch (error) {
				if (left === 1) throw new Error(site.log.join("\n"), { cause: error });
			}
		}
	}

	it("works from the server's origin, and explains a cross-origin failure", async () => {
		await open(site.pageFor(site.origin, "30s"));
		assert.deepEqual(await site.report(), { held: false, kinds: ["began", "granted", "released"], tried: false });
		const dd = server.client();
		await eventually("the unloaded page has released its lock", async () => !(await dd.get("left behind")).held);
		assert.equal((await dd.history("left behind")).holds[0]?.end, "released");

		await open(site.pageFor(server.url, "5s"));
		assert.match((await site.report()).error ?? "", /this page's origin is http:\/\/127\.0\.0\.1:\d+, and .* another origin/);
	});
});
