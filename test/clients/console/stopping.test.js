// Tests force-releases that stop the holder first, and how each view shows a stopping lease.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { assertAccessible, closeBrowser, idle, nextRefresh, open, serve } from "./harness.js";
import { runTask, waitForQueue } from "./incident.js";

after(closeBrowser);

const mainText = (page) => page.locator("main").innerText();

/** Opens the force-release dialog, and returns it. */
async function openDialog(page) {
	await idle(page);
	await page.getByRole("button", { name: "Force-release…" }).click();
	return page.getByRole("dialog");
}

/** Confirms a dialog, closes it, and returns the outcome that it showed. */
async function confirm(page) {
	await page.getByLabel("Reason").press("Enter");
	await idle(page);
	const outcome = await page.getByRole("dialog").getByRole("status").innerText();
	await page.getByRole("button", { name: "Close" }).click();
	await nextRefresh(page);
	return outcome;
}

test("a force-release stops the holder first, and ends the lease only with Now", async (t) => {
	const server = await serve(t);
	await server.acquire("db", { owner: "writer", ttl: 600 });
	const next = server.acquire("db", { owner: "next", ttl: 600, wait: 600 });
	await waitForQueue(server, "db", 1);
	const page = await open(t, server.url + "/#/lock/db", { clock: Date.now(), bypassCSP: true });
	const now = page.getByRole("checkbox", { name: "Now" });
	const holders = page.getByRole("table", { name: "Holders" });

	const dialog = await openDialog(page);
	assert.match(await dialog.innerText(), /The holder is told to stop .* now expires in \d+m\d\ds\./);
	assert.equal(await now.isChecked(), false);
	assert.match(await confirm(page), /^1 lease is stopping\. .* now expires in \d+m\d\ds\./);
	assert.match(await holders.innerText(), /writer stopping/);

	await openDialog(page);
	assert.match(await dialog.innerText(), /already been told to stop/);
	await now.check();
	assert.equal(await confirm(page), "1 lease has ended.");
	assert.equal((await next).http, 200);
	assert.doesNotMatch(await mainText(page), /stopping|told to stop/);

	await openDialog(page);
	assert.equal(await now.isChecked(), false, "the choice is remembered for the next holder");
	await page.clock.resume();
	await assertAccessible(page);
});

test("a stopping lease is marked on its lock's page, in the history and in both lists", async (t) => {
	const server = await serve(t);
	await server.request("POST", "/v1/locks/leader", { owner: "host-1", ttl: 600 }, { "Lock-Election": "true" });
	await server.acquire("gpu", { owner: "healthy", ttl: 600, slots: 2 });
	const { token } = await server.acquire("gpu", { owner: "hung", ttl: 600, slots: 2 });
	const query = new URLSearchParams({ owner: "<i>ann</i>", reason: "<b>hangs</b>" });
	assert.equal((await server.request("DELETE", `/v1/locks/leader/holders?${query}`)).http, 202);
	assert.equal((await server.request("DELETE", `/v1/locks/gpu/holders?${query}&only_token=${token}`)).http, 202);

	const page = await open(t, server.url + "/#/lock/gpu");
	await page.locator(".timeline").waitFor();
	assert.match(await mainText(page), /1 holder was told to stop by <i>ann<\/i>: <b>hangs<\/b>/);
	const holders = page.getByRole("table", { name: "Holders" }).locator("td:first-child");
	assert.deepEqual(await holders.allInnerTexts(), ["healthy", "hung stopping"]);
	assert.deepEqual(await page.locator(".timeline title").allTextContents(), ["healthy, current holder", "hung, current holder, stopping"]);

	await page.getByRole("link", { name: "Locks" }).click();
	await page.getByRole("row", { name: /^gpu .*healthy and 1 more some stopping/ }).waitFor();
	await page.getByRole("link", { name: "Elections" }).click();
	await page.getByRole("table", { name: "Elections" }).getByRole("cell", { name: "host-1 stopping" }).waitFor();
});

test("a task whose claim is stopping says so, and so does a rejected action", async (t) => {
	const server = await serve(t);
	const { token } = await server.request("POST", "/v1/tasks/report", { owner: "cron-1", ttl: 600, every: 365 * 86400 });
	assert.equal((await server.request("DELETE", "/v1/tasks/report?token=" + token)).http, 202);

	const page = await open(t, server.url + "/#/task/report", { clock: Date.now(), expectedErrors: /409/ });
	await idle(page);
	assert.match(await mainText(page), /Status\s+stopping\s+Stopping\s+The running attempt was told to stop/);

	await page.getByRole("button", { name: "Pause…" }).click();
	await page.getByLabel("Reason").press("Enter");
	await idle(page);
	assert.match(await page.getByRole("dialog").getByRole("status").innerText(), /stop/);
	await page.keyboard.press("Escape");

	await page.getByRole("link", { name: "Tasks" }).click();
	await page.getByRole("row", { name: /^report stopping/ }).waitFor();
});

/** Opens the dialog that stops an attempt, fills in the reason, and returns the dialog. */
async function openStopDialog(page, reason) {
	await idle(page);
	await page.getByRole("button", { name: "Stop attempt…" }).click();
	await page.getByLabel("Reason").fill(reason);
	return page.getByRole("dialog");
}

test("Stop attempt stops the claimant first, ends the claim only with Now, and keeps the task", async (t) => {
	const server = await serve(t);
	await server.request("POST", "/v1/tasks/import", { owner: "<i>worker</i>", ttl: 600 });
	const page = await open(t, server.url + "/#/task/import", { clock: Date.now(), bypassCSP: true });
	const now = page.getByRole("checkbox", { name: "Now" });

	const dialog = await openStopDialog(page, "it hangs");
	assert.match(await dialog.innerText(), /<i>worker<\/i> is running attempt 1/);
	assert.equal(await now.isChecked(), false);
	assert.match(await confirm(page), /^The attempt is stopping\./);
	assert.match(await mainText(page), /Status\s+stopping/);

	await openStopDialog(page, "<b>dead</b>");
	assert.match(await dialog.innerText(), /already been told to stop/);
	await now.check();
	assert.match(await confirm(page), /^The attempt has ended\. Any lock of its claimant remains/);
	assert.match(await mainText(page), /stopped by console user: <b>dead<\/b>/);
	assert.equal(await page.getByRole("button", { name: "Stop attempt…" }).count(), 0);

	await server.request("POST", "/v1/tasks/import", { ttl: 600 });
	await nextRefresh(page);
	await openStopDialog(page, "again");
	await page.clock.resume();
	await assertAccessible(page);
});

test("Stop attempt spares an attempt that has started since its dialog was opened", async (t) => {
	const server = await serve(t);
	const terms = { ttl: 600, every: 365 * 86400, retry_delay: 0 };
	const { key } = await server.request("POST", "/v1/tasks/report", terms);
	const page = await open(t, server.url + "/#/task/report", { clock: Date.now(), expectedErrors: /409/ });
	const dialog = await openStopDialog(page, "it hangs");
	assert.match(await dialog.innerText(), /pause the job first/);

	await server.request("POST", "/v1/tasks/report/fail", { key });
	assert.equal((await server.request("POST", "/v1/tasks/report", terms)).attempt, 2);
	await page.getByLabel("Reason").press("Enter");
	await idle(page);

	assert.match(await dialog.getByRole("status").innerText(), /^Nothing was changed\./);
	assert.equal((await server.request("GET", "/v1/tasks/report")).stopping, undefined);
});

test("the Stop dialog says what follows for this attempt, and that comes true", async (t) => {
	const server = await serve(t), job = { every: 365 * 86400, max_attempts: 2 };
	const control = (name, action) => server.request("POST", `/v1/tasks/${name}/${action}`, {});
	const claim = (name, terms, headers) => server.request("POST", "/v1/tasks/" + name, { ttl: 600, ...terms }, headers);
	await runTask(server, "reserved", { ...job, retry_delay: 0 }, "fail");
	await claim("reserved", job, { "Task-Reserve": "true" });
	await claim("at-most-once", { at_most_once: true });
	await claim("last", { max_attempts: 1 });
	await claim("retried", job);
	await claim("unscheduled", {});
	await claim("paused", job);
	await control("paused", "pause");
	await runTask(server, "manual", job, "complete");
	await control("manual", "trigger");
	await claim("manual", job);

	const page = await open(t, server.url, { clock: Date.now() });
	for (const [name, promise, outcome, attempts] of [
		["reserved", /does not count as an attempt/, "open", 1],
		["at-most-once", /becomes unknown/, "unknown", 1],
		["last", /fails, because this is its last attempt/, "failed", 1],
		["paused", /fails, because the job is paused/, "failed", 1],
		["manual", /fails, because a manual run/, "failed", 1],
		["retried", /The run is retried/, "open", 1],
		["unscheduled", /can then be retried/, "open", 1],
	]) {
		await page.goto(`${server.url}/#/task/${name}`);
		await page.getByRole("heading", { name, exact: true }).waitFor();
		const text = await (await openStopDialog(page, "dead")).innerText();
		assert.match(text, promise, name);
		assert.doesNotMatch(text, /history/, "a later attempt replaces the name in the history");

		await page.getByRole("checkbox", { name: "Now" }).check();
		await confirm(page);
		const task = await server.request("GET", "/v1/tasks/" + name);
		assert.deepEqual([task.outcome ?? task.status, task.attempt], [outcome, attempts], name);
	}
});

test("the dialogs that end one lease of a dead run lead to the other", async (t) => {
	const server = await serve(t), dead = { owner: "host-1", ttl: 600 };
	for (const name of ["backup", "back"]) await server.acquire(name, dead);
	await server.request("POST", "/v1/tasks/backup", dead);
	const page = await open(t, server.url + "/#/lock/back", { clock: Date.now() });
	const dialog = await openDialog(page);
	await idle(page);
	assert.doesNotMatch(await dialog.innerText(), /claim/);

	await page.goto(server.url + "/#/lock/backup");
	await page.getByRole("heading", { name: "backup" }).waitFor();
	await openDialog(page);
	await idle(page);
	assert.match(await dialog.innerText(), /host-1 also has the claim on the task backup, which remains/);

	await dialog.getByRole("link", { name: "backup" }).click();
	await page.getByRole("button", { name: "Stop attempt…" }).click();
	assert.equal(await page.evaluate(() => document.activeElement.name), "reason");
	assert.match(await dialog.innerText(), /"Now" ends only the claim\. Any lock that host-1 holds/);
	await dialog.getByRole("link", { name: "host-1" }).click();
	await page.getByRole("table", { name: "Locks" }).locator('a[href="#/lock/backup"]').waitFor();
});

test("a handover says that it has only ended a force-released lease", async (t) => {
	const server = await serve(t);
	const page = await open(t, server.url, { clock: Date.now(), expectedErrors: /409/ });
	for (const name of ["before", "meanwhile"]) {
		const forceRelease = () => server.request("DELETE", `/v1/locks/${name}/holders?reason=hung`);
		const { key } = await server.acquire(name, { owner: "writer", ttl: 600 });
		for (const [i, owner] of ["head", "chosen"].entries()) {
			void server.acquire(name, { owner, ttl: 600, wait: 600 }).catch(() => {});
			await waitForQueue(server, name, i + 1);
		}

		if (name === "before") await forceRelease();
		await page.goto(`${server.url}/#/lock/${name}`);
		await page.getByRole("heading", { name, exact: true }).waitFor();
		await page.getByRole("button", { name: "Hand over…" }).click();
		const dialog = page.getByRole("dialog");
		assert.equal((await dialog.innerText()).includes("cannot be handed over"), name === "before");
		if (name === "meanwhile") await forceRelease();

		await page.getByLabel("New holder").selectOption("chosen");
		await page.getByLabel("lock key").fill(key);
		await page.keyboard.press("Enter");
		await idle(page);
		assert.match(await dialog.getByRole("status").innerText(), /^The lock was not handed over, .* That lease has ended/, name);
		assert.deepEqual(await dialog.getByRole("button").allInnerTexts(), ["Close"], name);
		assert.equal((await server.request("GET", "/v1/locks/" + name)).holders[0].owner, "head", name);
	}
});

test("the page does not promise that a session's stopping lease expires", async (t) => {
	const server = await serve(t);
	const { id: session } = await server.request("POST", "/v1/sessions", { owner: "writer", ttl: 600 });
	await server.acquire("db", { session });
	await server.request("DELETE", "/v1/locks/db/holders?reason=hung");

	const page = await open(t, server.url + "/#/lock/db");
	assert.match(await page.locator('[data-label="Expires in"]').innerText(), /s at the earliest$/);
	assert.match(await mainText(page), /In a session, it does not expire while .* again with "Now"/);
});
