// Tests that the table of findings shows a bad day on one screen, and nothing on a good one.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { closeBrowser, cluster, nextRefresh, open, serve } from "./harness.js";
import { leaderOf, runTask, stageBadDay } from "./incident.js";

after(closeBrowser);

// What a browser's toolbars leave of a 1366 x 768 screen, and of a phone's.
const laptop = { width: 1366, height: 650 }, phone = { width: 390, height: 750 };

const rowsOf = (page) => page.getByRole("table", { name: "Findings" }).locator("tr.finding");

/** Runs in the page. Returns the text of each element that is clipped, or outside the first screen. */
function hidden(selector) {
	return [...document.querySelectorAll(selector)].filter((e) => {
		const box = e.getBoundingClientRect();
		return box.bottom > innerHeight || box.right > innerWidth || e.scrollHeight > e.clientHeight + 1 || e.scrollWidth > e.clientWidth + 1;
	}).map((e) => e.textContent || e.outerHTML);
}

test("a bad day can be read without scrolling, in the console and on the command line", async (t) => {
	const { server, dead } = await stageBadDay(t, await cluster(t));
	const expected = [
		new RegExp(`^error Node unreachable ${dead} does not respond; one more failure loses the quorum`),
		/^error Probable deadlock customers, orders \S+ and \S+ wait for each other/,
		/^error Subtree blocked tenants\/42\/ migration@db-1 has held it for .*; blocks 2 clients/,
		/^error Task overdue sync-orders .*no host has called/i,
		/^error Held too long billing billing@worker-1 has held it for .* and still renews; 2 waiting/,
		/^error Task failed migrate-42 .*relation invoices does not exist/,
		/^notice Leases expired thumbnail-0 and 99 more 100 leases expired in the last hour/,
	];
	const assertRows = (lines) => {
		assert.equal(lines.length, expected.length, lines.join("\n"));
		lines.forEach((line, i) => assert.match(line.replace(/\s+/g, " ").trim(), expected[i]));
	};

	const page = await open(t, server.url, { viewport: laptop });
	await page.getByText("6 problems need action.").waitFor();
	assertRows(await rowsOf(page).allInnerTexts());
	assert.deepEqual(await page.evaluate(hidden, ".finding div, input"), []);

	const { code, stdout } = await server.command("findings");
	assert.equal(code, 8);
	assertRows(stdout.trim().split("\n").slice(1));

	await page.setViewportSize(phone);
	assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), phone.width);

	// A row expands to its advice, and stays so during a refresh.
	const advice = page.getByText(/import@db-1 waits for "customers", held by export@db-2/);
	assert.equal(await advice.count(), 0);
	await page.getByRole("button", { name: "Probable deadlock" }).press("Enter");
	await advice.waitFor();
	await page.waitForResponse("**/v1/locks*");
	await advice.waitFor();
	await rowsOf(page).getByRole("link", { name: "orders", exact: true }).click();
	await page.getByRole("heading", { name: "Probable deadlock" }).waitFor();
	assert.equal(await page.getByText("slow or hung").count(), 0);
});

test("however many findings there are, the lock search is on a laptop's first screen", async (t) => {
	const server = await serve(t);
	for (let i = 10; i < 25; i++) await runTask(server, "job-" + i, { max_attempts: 1 }, "fail", { error: "<b>disk full</b> ".repeat(20) });
	const page = await open(t, server.url, { viewport: laptop });
	await page.getByText("15 problems need action.").waitFor();
	assert.equal(await rowsOf(page).filter({ hasText: "<b>disk full</b>" }).count(), 10);
	assert.deepEqual(await page.evaluate(hidden, ".finding, input"), []);
	await page.getByRole("button", { name: "Show 5 more findings" }).click();
	await rowsOf(page).getByRole("link", { name: "job-24" }).waitFor();
});

test("findings that are more than 30 seconds old show their age, by the server's clock", async (t) => {
	const server = await serve(t);
	const page = await open(t, server.url, { clock: Date.now() + 3600_000 });
	const caption = page.getByText(/^Checked/);
	assert.equal(await caption.innerText(), "Checked 0 locks.");

	const report = await server.request("GET", "/v1/findings"), headers = { Date: "Wed, 01 Jan 2020 00:01:00 GMT" };
	await page.route("**/v1/locks?*", (route) => route.fulfill({ headers, json: { locks: [] } }));
	for (const [second, text] of [[15, "Checked 0 locks 45s ago."], [30, "Checked 0 locks."]]) {
		await page.route("**/v1/findings", (route) => route.fulfill({ headers, json: { ...report, looked_at: `2020-01-01T00:00:${second}Z` } }));
		await nextRefresh(page);
		assert.equal(await caption.innerText(), text);
	}
	await page.route("**/v1/findings", () => {}); // no response
	await page.clock.runFor(20_000);
	assert.equal(await caption.innerText(), "Checked 0 locks 50s ago.");
});

test("a healthy, busy cluster has no findings", async (t) => {
	const server = await leaderOf(await cluster(t));
	const campaign = (owner, options) => server.request("POST", "/v1/locks/scheduler", { owner, ...options }, { "Lock-Election": "true" });
	await campaign("host-1", { ttl: 0.5 });
	assert.equal((await campaign("host-2", { ttl: 600, wait: 600 })).http, 200, "a failover completes");
	await runTask(server, "report", { every: 86400 }, "complete");

	// Two processes, each with several threads, queue for the same two locks.
	let working = true;
	const threads = Array.from({ length: 16 }, async (_, i) => {
		const name = i % 4 < 2 ? "orders" : "customers";
		while (working) {
			const { key } = await server.acquire(name, { owner: "worker-" + i % 2, ttl: 600, wait: 600 });
			await sleep(50);
			await server.release(name, key);
		}
	});
	try {
		const page = await open(t, server.url);
		await page.getByRole("row", { name: /^orders worker-. .* [5-7]$/ }).waitFor();
		assert.deepEqual(await server.command("findings"), { code: 0, stdout: "No problems found.\n" });
		await page.getByText("No problems found.").waitFor();
	} finally {
		working = false;
		await Promise.all(threads);
	}
});
