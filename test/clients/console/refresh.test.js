// Tests automatic refresh, and its use of connections and memory in the browser.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { closeBrowser, open, timeout, serve } from "./harness.js";

after(closeBrowser);

/**
 * Runs in the page and simulates hiding or showing its tab. Headless Chromium never hides tabs.
 * @param {boolean} hidden
 */
function setHidden(hidden) {
	Object.defineProperty(document, "hidden", { configurable: true, value: hidden });
	document.dispatchEvent(new Event("visibilitychange", { bubbles: true }));
}

test("hidden tabs release their connections", async (t) => {
	const server = await serve(t);
	const first = await open(t, server.url);
	await first.getByText("live", { exact: true }).waitFor();
	for (let i = 0; i < 7; i++) { // more than the browser's limit of six connections
		const page = await first.context().newPage();
		await page.goto(server.url);
		await page.getByText("live", { exact: true }).waitFor();
		await page.evaluate(setHidden, true);
	}
	await server.acquire("billing", { ttl: 600 });
	await first.getByRole("link", { name: "billing" }).waitFor();
});

test("a refresh triggered by an event is followed by another one", async (t) => {
	// The server caches diagnostics for a second, so the first refresh may return older data.
	const server = await serve(t);
	const page = await (await open(t, server.url)).context().newPage();
	let refreshes = 0, inFlight = 0;
	const isRefresh = (r) => /v1\/(findings|locks)/.test(r.url());
	page.on("request", (r) => { if (isRefresh(r)) refreshes++, inFlight++; });
	page.on("requestfinished", (r) => { if (isRefresh(r)) inFlight--; });
	await page.clock.install();
	await Promise.all([page.waitForResponse("**/v1/events*"), page.goto(server.url)]);
	await page.getByText("No locks to show.").waitFor();
	await page.clock.pauseAt(Date.now() + 60_000);
	for (let before = -1; before !== refreshes || inFlight > 0;) { // until the page is idle
		before = refreshes;
		await page.clock.runFor(1100);
		await page.evaluate("0");
	}
	await server.acquire("billing", { ttl: 600 });
	// A slow page may still be refreshing, and handles the event only after the next pause.
	for (const end = Date.now() + timeout; !await page.getByRole("link", { name: "billing" }).isVisible();) {
		assert.ok(Date.now() < end, "the page does not show the lock");
		await page.clock.runFor(100);
	}
	// The page's clock stops after this step, so no periodic refresh can follow.
	const again = page.waitForRequest("**/v1/findings");
	await page.clock.runFor(1100);
	await again;
});

test("a tab sends no requests while hidden, and refreshes as soon as it is shown", async (t) => {
	const server = await serve(t);
	const page = await (await open(t, server.url)).context().newPage();
	let requests = [];
	page.on("request", (r) => { if (r.url().includes("/v1/")) requests.push(r.url().split("/v1/")[1]); });
	const assertIdle = async (when) => {
		requests = [];
		await page.clock.runFor(60_000);
		assert.deepEqual(requests, [], when);
	};

	// Opened in the background.
	await page.clock.install();
	await page.addInitScript(setHidden, true);
	await page.goto(server.url);
	await page.getByRole("heading", { name: "Diagnostics" }).waitFor();
	assert.deepEqual(requests, []);
	await assertIdle("never shown");
	await page.evaluate(setHidden, false);
	await page.getByText("No problems found.").waitFor();
	assert.ok(requests.includes("events?of=locks"), "no event stream among the requests: " + requests);

	// Hidden while a request is in flight.
	await page.evaluate(setHidden, true);
	const request = new Promise((resolve) => { void page.route("**/v1/findings", resolve, { times: 1 }); });
	await page.evaluate(setHidden, false);
	const route = await request;
	await page.evaluate(setHidden, true);
	await route.continue().catch(() => {}); // the page may have aborted it
	await assertIdle("hidden during a request");

	// Navigating to another view while hidden.
	await page.evaluate(() => { location.hash = "#/cluster"; });
	await page.getByRole("heading", { name: "Cluster" }).waitFor();
	await assertIdle("another view");
	await page.evaluate(setHidden, false);
	await page.getByText("This server keeps its locks in memory only.").waitFor();
	assert.deepEqual(requests.filter((path) => path !== "tokens/self"), ["cluster"]);
});

test("a long-lived page does not leak event listeners", async (t) => {
	const server = await serve(t);
	const page = await open(t, server.url + "/#/cluster");
	await page.getByText("live", { exact: true }).waitFor();
	await page.clock.install();
	await page.reload();
	for (let i = 0; i < 20; i++) {
		const refreshed = page.waitForResponse("**/v1/cluster");
		await page.clock.runFor(6000);
		await refreshed;
	}
	const counts = await listeners(page);
	assert.ok(Math.max(...counts) < 10, "listeners per AbortSignal: " + counts);
});

/**
 * Returns the number of listeners on each AbortSignal in a page.
 * @param {import("playwright-core").Page} page
 */
async function listeners(page) {
	const browser = await page.context().newCDPSession(page);
	const { result: { objectId: prototypeObjectId } } = await browser.send("Runtime.evaluate", { expression: "AbortSignal.prototype" });
	const { objects } = await browser.send("Runtime.queryObjects", { prototypeObjectId });
	const { result: signals } = await browser.send("Runtime.getProperties", { objectId: objects.objectId, ownProperties: true });
	return Promise.all(signals.filter((s) => s.value?.className === "AbortSignal").map(async (s) =>
		(await browser.send("DOMDebugger.getEventListeners", { objectId: s.value.objectId })).listeners.length));
}
