// How the page keeps itself fresh, and what it costs the browser.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { closeBrowser, open, patience, serve } from "./house.js";

after(closeBrowser);

/** Runs in the page, which then takes its tab for hidden or shown. In headless Chromium all tabs are visible. @param {boolean} hidden */
function turn(hidden) {
	Object.defineProperty(document, "hidden", { configurable: true, value: hidden });
	document.dispatchEvent(new Event("visibilitychange", { bubbles: true }));
}

test("hidden tabs leave the connections to the others", async (t) => {
	const server = await serve(t);
	const first = await open(t, server.url);
	await first.getByText("live", { exact: true }).waitFor();
	for (let i = 0; i < 7; i++) { // a browser has six connections for all of them
		const page = await first.context().newPage();
		await page.goto(server.url);
		await page.getByText("live", { exact: true }).waitFor();
		await page.evaluate(turn, true);
	}
	await server.acquire("billing", { ttl: 600 });
	await first.getByRole("link", { name: "billing" }).waitFor();
});

test("what came with the news is looked at again soon", async (t) => {
	// Viewers share what the server finds for a second, so that the first look may show how it was before.
	const server = await serve(t);
	const page = await (await open(t, server.url)).context().newPage();
	let looks = 0, under = 0;
	const isLook = (r) => /v1\/(attention|locks)/.test(r.url());
	page.on("request", (r) => { if (isLook(r)) looks++, under++; });
	page.on("requestfinished", (r) => { if (isLook(r)) under--; });
	await page.clock.install();
	await Promise.all([page.waitForResponse("**/v1/events*"), page.goto(server.url)]);
	await page.getByText("No lock that you may see").waitFor();
	await page.clock.pauseAt(Date.now() + 60_000);
	for (let before = -1; before !== looks || under > 0;) { // until it only looks every few seconds
		before = looks;
		await page.clock.runFor(1100);
		await page.evaluate("0");
	}
	await server.acquire("billing", { ttl: 600 });
	// A slow page was still at its last look, and hears the news only after the pause that follows.
	for (const end = Date.now() + patience; !await page.getByRole("link", { name: "billing" }).isVisible();) {
		assert.ok(Date.now() < end, "the page does not show the lock");
		await page.clock.runFor(100);
	}
	const again = page.waitForRequest("**/v1/attention", { timeout: 20_000 });
	await page.clock.runFor(1100);
	await again;
});

test("a tab asks for nothing while it is hidden, and at once when it is shown", async (t) => {
	const server = await serve(t);
	const page = await (await open(t, server.url)).context().newPage();
	let asked = [];
	page.on("request", (r) => { if (r.url().includes("/v1/")) asked.push(r.url().split("/v1/")[1]); });
	const nothing = async (when) => {
		asked = [];
		await page.clock.runFor(60_000);
		assert.deepEqual(asked, [], when);
	};

	// Opened in the background.
	await page.clock.install();
	await page.addInitScript(turn, true);
	await page.goto(server.url);
	await page.getByRole("heading", { name: "What needs attention" }).waitFor();
	assert.deepEqual(asked, []);
	await nothing("never shown");
	await page.evaluate(turn, false);
	await page.getByText("All is well.").waitFor();
	assert.ok(asked.includes("events?of=locks"), "no stream: " + asked);

	// Hidden while a request runs.
	await page.evaluate(turn, true);
	const request = new Promise((resolve) => { void page.route("**/v1/attention", resolve, { times: 1 }); });
	await page.evaluate(turn, false);
	const route = await request;
	await page.evaluate(turn, true);
	await route.continue().catch(() => {}); // the page may have ended it
	await nothing("hidden during a request");

	// The view ends, and another one begins.
	await page.evaluate(() => { location.hash = "#/cluster"; });
	await page.getByRole("heading", { name: "Cluster" }).waitFor();
	await nothing("another view");
	await page.evaluate(turn, false);
	await page.getByText("This server keeps its locks in memory only.").waitFor();
	assert.deepEqual(asked, ["cluster"]);
});

test("a page that stays open for long does not grow", async (t) => {
	const server = await serve(t);
	const page = await open(t, server.url + "/#/cluster");
	await page.getByText("live", { exact: true }).waitFor();
	await page.clock.install();
	await page.reload();
	for (let i = 0; i < 20; i++) {
		const look = page.waitForResponse("**/v1/cluster");
		await page.clock.runFor(6000);
		await look;
	}
	const counts = await listeners(page);
	assert.ok(Math.max(...counts) < 10, "listeners of the signals: " + counts);
});

/** Returns how many listeners each AbortSignal of a page has. @param {import("playwright-core").Page} page */
async function listeners(page) {
	const browser = await page.context().newCDPSession(page);
	const { result: { objectId: prototypeObjectId } } = await browser.send("Runtime.evaluate", { expression: "AbortSignal.prototype" });
	const { objects } = await browser.send("Runtime.queryObjects", { prototypeObjectId });
	const { result: signals } = await browser.send("Runtime.getProperties", { objectId: objects.objectId, ownProperties: true });
	return Promise.all(signals.filter((s) => s.value?.className === "AbortSignal").map(async (s) =>
		(await browser.send("DOMDebugger.getEventListeners", { objectId: s.value.objectId })).listeners.length));
}
