// Tests the tables and the timeline at the widths of phones, tablets and laptops.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { closeBrowser, idle, nextRefresh, open, serve } from "./harness.js";
import { runTask, waitForQueue } from "./incident.js";

after(closeBrowser);

/** Opens the page of a lock with two shared holders. */
async function openSharedLock(t, owners, clock = Date.now()) {
	const server = await serve(t), leases = [];
	for (const owner of owners) leases.push(await server.acquire("db", { owner, ttl: 600, mode: "shared", metadata: "pid 4711" }));
	const page = await open(t, server.url + "/#/lock/db", { clock });
	await page.getByRole("img", { name: /^Timeline/ }).waitFor();
	await idle(page);
	return { server, page, leases };
}

test("a holder's name, fencing token and button fit the window at every width", async (t) => {
	const { page } = await openSharedLock(t, ["reporting-1", "reporting-2"]);
	await page.evaluate(() => { document.body.style.fontFamily = "DejaVu Sans"; }); // one of the widest

	for (const width of [320, 390, 640, 641, 700, 840, 1008, 1009, 1024, 1217, 1400]) {
		await page.setViewportSize({ width, height: 800 });
		const layout = await page.getByRole("table", { name: "Holders" }).evaluate((table) => ({
			hidden: table.parentElement.scrollWidth - table.parentElement.clientWidth,
			overflowingCells: [...table.querySelectorAll("td")].filter((cell) => cell.scrollWidth > cell.clientWidth).length,
			linesOfName: table.querySelector(".owner").getClientRects().length,
			pageWidth: document.documentElement.scrollWidth,
		}));
		assert.deepEqual(layout, { hidden: 0, overflowingCells: 0, linesOfName: 1, pageWidth: width }, `at ${width}px`);
	}
});

test("a refresh keeps the scroll position of a table", async (t) => {
	const { page } = await openSharedLock(t, ["a", "b"]);
	await page.evaluate(() => { document.querySelector("main").style.width = "500px"; });
	const scroller = page.locator(".scroll").first();
	await scroller.evaluate((element) => { element.scrollLeft = 120; });

	await nextRefresh(page);
	assert.equal(await scroller.evaluate((element) => element.scrollLeft), 120);
});

test("two leases of one owner have a lane each, and differ in the list of past leases", async (t) => {
	const { server, page, leases } = await openSharedLock(t, ["worker", "worker"]);
	await server.request("DELETE", `/v1/locks/db/holders?reason=hung&now=true&only_token=${leases[0].token}`);
	await nextRefresh(page);

	const [upper, lower] = await page.locator(".timeline rect").evaluateAll((bars) => bars.map((bar) => bar.getBoundingClientRect().toJSON()));
	assert.ok(upper.bottom <= lower.top, "the bars overlap");
	const tokens = page.getByRole("table", { name: "Past leases" }).locator('[data-label="Fencing token"]');
	assert.deepEqual(await tokens.allInnerTexts(), [String(leases[0].token)]);
});

test("the timeline is not empty if the browser's clock is an hour slow", async (t) => {
	const { page } = await openSharedLock(t, ["a", "b"], Date.now() - 3600_000);
	const end = await page.locator(".timeline rect").first().evaluate(({ x, width }) => x.baseVal.value + width.baseVal.value);
	assert.ok(end > 990 && end < 1010, `a current lease ends at ${end} of 1000`);
});

test("a waiter's long name fits the hand-over dialog", async (t) => {
	const server = await serve(t);
	await server.acquire("db", { ttl: 600 });
	void server.acquire("db", { owner: "w".repeat(200), wait: 600 }).catch(() => {});
	await waitForQueue(server, "db", 1);
	const page = await open(t, server.url + "/#/lock/db");
	await page.getByRole("button", { name: "Hand over…" }).click();
	assert.equal(await page.getByRole("dialog").evaluate((dialog) => dialog.scrollWidth - dialog.clientWidth), 0);
});

test("a crowded task list does not break an owner's name", async (t) => {
	const server = await serve(t);
	const job = { cron: "30 2 1 1 *", zone: "America/Argentina/Buenos_Aires", start_within: 2 * 365 * 86400, max_attempts: 1 };
	await runTask(server, "reconcile-the-invoices-of-all-tenants-".repeat(2), { ...job, owner: "cronhost" }, "complete");
	await runTask(server, "report", { ...job, owner: "productioncronhost", overdue_after: 0.001 }, "fail");
	const page = await open(t, server.url + "/#/tasks", { viewport: { width: 1024, height: 800 } });
	await page.getByRole("link", { name: "report" }).waitFor();
	assert.deepEqual(await page.locator(".owner").evaluateAll((links) => links.map((link) => link.getClientRects().length)), [1, 1]);
});
