// Tests the dialogs that pause, resume and trigger a job, also while a second operator acts.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { closeBrowser, idle, nextRefresh, open, serve } from "./harness.js";
import { runTask } from "./incident.js";

after(closeBrowser);

const job = { every: 365 * 86400 };

/** Opens the page of a job that has succeeded once. */
async function openJob(t) {
	const server = await serve(t);
	await runTask(server, "report", job, "complete");
	const page = await open(t, server.url + "/#/task/report", { clock: Date.now(), expectedErrors: /409|ERR_FAILED/ });
	return {
		server,
		page,
		control: async (action, body = {}) => assert.equal((await server.request("POST", "/v1/tasks/report/" + action, body)).http, 200),
		state: () => server.request("GET", "/v1/tasks/report"),
	};
}

/** Opens the dialog of a button, and returns its text. */
async function openDialog(page, label) {
	await page.getByRole("button", { name: label + "…" }).click();
	return page.getByRole("dialog").innerText();
}

/** Confirms the open dialog, and returns its outcome. */
async function confirm(page) {
	await page.getByLabel("Your name").press("Enter");
	await idle(page);
	return page.getByRole("dialog").getByRole("status").innerText();
}

test("the Pause dialog says that a pending run is cancelled", async (t) => {
	const { page, control, state } = await openJob(t);
	await control("trigger");
	assert.match(await openDialog(page, "Pause"), /A pending retry or manual run is cancelled/);
	await confirm(page);
	assert.equal((await state()).requested, undefined);
});

test("a Pause dialog does not shorten a pause that began while it was open", async (t) => {
	const { page, control, state } = await openJob(t);
	await openDialog(page, "Pause");
	await page.getByLabel("Reason").fill("deploy");
	await page.getByLabel("Duration").fill("1");
	await control("pause", { owner: "console user", reason: "deploy" }); // the server takes both for one operator
	await control("trigger");

	assert.match(await confirm(page), /^Nothing was changed\. .* paused by console user until it is resumed: deploy\. An operator has requested a run/);
	assert.equal((await state()).paused.until, undefined);
});

test("the Pause dialog shows why the server keeps another operator's pause", async (t) => {
	const { page, control, state } = await openJob(t);
	await openDialog(page, "Pause");
	await control("pause", { owner: "ann", reason: "<b>DO NOT RUN</b>" });
	await control("trigger");

	const rejection = /stays paused .* ann .*<b>DO NOT RUN<\/b>.* is pending.* doubledutch task pause report /;
	assert.match(await confirm(page), rejection);

	await page.getByLabel("Duration").fill("1");
	assert.match(await confirm(page), rejection);
	const { by, until } = (await state()).paused;
	assert.deepEqual([by, until], ["ann", undefined]);
});

test("Run now says why an at-most-once job must wait, and works once the job is settled", async (t) => {
	const server = await serve(t), path = "/v1/tasks/report";
	const { key, token } = await server.request("POST", path, { ...job, at_most_once: true, ttl: 600 });
	const page = await open(t, server.url + "/#/task/report", { clock: Date.now(), expectedErrors: /409/ });

	const whileRunning = await openDialog(page, "Run now");
	assert.match(whileRunning, /cannot be triggered until that has ended/);
	assert.doesNotMatch(whileRunning, /runs? once/);
	assert.match(await confirm(page), /^An at-most-once attempt is running/);
	await page.getByRole("button", { name: "Cancel" }).click();

	await server.request("POST", path + "/fail", { key, unknown: true });
	await nextRefresh(page);
	assert.match(await openDialog(page, "Run now"), /unknown\. Use Settle first/);
	assert.match(await confirm(page), /^The outcome of the last attempt is unknown/);
	assert.equal((await server.request("GET", path)).requested, undefined);

	await server.request("POST", path + "/settle", { verdict: "done", token });
	assert.equal(await confirm(page), "The next host that calls runs the job.");
});

test("a pause without an end needs no second confirmation, and no read", async (t) => {
	const { page, control, state } = await openJob(t);
	await openDialog(page, "Pause");
	await control("pause", { duration: 600 });
	await page.route("**/v1/tasks/report", (route) => route.abort());

	assert.equal(await confirm(page), "The job is paused.");
	assert.equal((await state()).paused.until, undefined);
});

test("Run now and Resume first show a pause that began while their dialog was open", async (t) => {
	const { page, control, state } = await openJob(t);
	await openDialog(page, "Run now");
	await control("pause", { owner: "ann", reason: "upgrade", duration: 600 });
	await nextRefresh(page);
	assert.match(await confirm(page), /^Nothing was changed\. .* paused by ann until .*: upgrade\. Confirm again to run/);
	assert.equal((await state()).requested, undefined);
	assert.equal(await confirm(page), "The next host that calls runs the job.");
	assert.equal((await state()).requested, true);
	await page.getByRole("button", { name: "Close" }).click();

	assert.match(await openDialog(page, "Run now"), /paused by ann until .*: upgrade\. A manual run ignores that pause/);
	await page.getByRole("button", { name: "Cancel" }).click();

	assert.match(await openDialog(page, "Resume"), /paused by ann until .*: upgrade/);
	await control("pause", { owner: "bob", reason: "<b>DO NOT RUN</b>" });
	assert.match(await confirm(page), /^Nothing was changed\. .* by bob until it is resumed: <b>DO NOT RUN<\/b>\. Confirm again to end/);
	assert.equal((await state()).paused.by, "bob");
	assert.equal(await confirm(page), "The job is resumed.");
});

test("Run now sends nothing if it cannot look for a pause, and says so", async (t) => {
	const { page, state } = await openJob(t);
	await openDialog(page, "Run now");
	await page.route("**/v1/tasks/report", (route) => route.abort());

	assert.match(await confirm(page), /^Nothing was changed, because the job's state could not be read/);
	assert.equal((await state()).requested, undefined);
});

test("Run now promises a start within seconds only if the job has a replica", async (t) => {
	const { page, state } = await openJob(t);
	const task = await state();
	for (const [replicas, expected] of [
		[[{ owner: "web-1" }], /within seconds/],
		[[], /has no replica, so nothing starts/],
		[undefined, /runs once, at the next call/],
	]) {
		await page.route("**/v1/tasks/report", (route) => route.fulfill({ json: { ...task, replicas } }));
		await nextRefresh(page);
		assert.match(await openDialog(page, "Run now"), expected);
		await page.getByRole("button", { name: "Cancel" }).click();
	}
});

test("the Settle dialog promises an entry in the history only to a scheduled job", async (t) => {
	const server = await serve(t);
	for (const [name, terms, expected] of [["report", job, /in the history/], ["migrate", {}, /in the server log/]]) {
		await runTask(server, name, { ...terms, max_attempts: 1 }, "fail");
		const page = await open(t, `${server.url}/#/task/${name}`);
		assert.match(await openDialog(page, "Settle"), expected);
	}
});
