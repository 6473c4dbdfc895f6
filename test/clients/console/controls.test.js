// Tests the dialogs that pause, resume and trigger a job, also while a second operator acts.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { apiKey, assertAccessible, closeBrowser, idle, nextRefresh, open, serve, signIn } from "./harness.js";
import { runTask } from "./incident.js";

after(closeBrowser);

const job = { every: 365 * 86400 };

/** Opens the page of a job that has succeeded once. */
async function openJob(t, ...flags) {
	const server = await serve(t, ...flags);
	await runTask(server, "report", job, "complete");
	const page = await open(t, server.url + "/#/task/report", { clock: Date.now(), expectedErrors: /409|ERR_FAILED/, bypassCSP: true });
	await page.getByRole("button", { name: "Pause…" }).waitFor();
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

/** Returns the owner and the reason of each pause that is in effect. */
const pausesOf = (task) => [...task.other_pauses ?? [], task.paused ?? []].flat().map(({ by, reason }) => `${by}: ${reason}`);

/** Records the bodies of the requests that a page posts. */
function recordPosts(page) {
	const bodies = [];
	page.on("request", (request) => {
		if (request.method() === "POST") bodies.push(request.postDataJSON());
	});
	return bodies;
}

const heldAt13 = ["--max-cluster-version", "13"];

test("the Pause dialog says that a pending run is cancelled", async (t) => {
	const { page, control, state } = await openJob(t);
	await control("trigger");
	assert.match(await openDialog(page, "Pause"), /A pending retry or manual run is cancelled/);
	await confirm(page);
	assert.equal((await state()).requested, undefined);
});

test("a pause is added beside another operator's, and says when the last one ends", async (t) => {
	const { page, control, state } = await openJob(t);
	await control("pause", { owner: "bob", reason: "<b>DO NOT RUN</b>" });
	await nextRefresh(page);
	assert.match(await openDialog(page, "Pause"), /paused by bob until it is resumed: <b>DO NOT RUN<\/b>/);
	await page.getByLabel("Reason").fill("deploy");
	await page.getByLabel("Duration").fill("1");

	assert.match(await confirm(page), /^The job is paused until it is resumed\. Your own pause ends at .*\d\d:\d\d/);
	assert.deepEqual(pausesOf(await state()), ["console user: deploy", "bob: <b>DO NOT RUN</b>"]);
	await nextRefresh(page);
	assert.match(await page.locator('dt:text-is("Paused") + dd').innerText(), /^by console user until .*: deploy\nby bob until it is resumed/);
});

test("Resume ends only the user's own pause, unless the box is checked", async (t) => {
	const { page, control, state } = await openJob(t);
	await control("pause", { owner: "console user", reason: "deploy", duration: 600 });
	await control("pause", { owner: "bob", reason: "corrupt" });
	await nextRefresh(page);
	assert.match(await openDialog(page, "Resume"), /paused by console user until .*: deploy\.\n.*paused by bob until it is resumed: corrupt/);
	const everyone = page.getByRole("checkbox", { name: "End everyone's pauses" });
	assert.equal(await everyone.isChecked(), false);

	const rest = ` The job stays paused by bob until it is resumed: corrupt. To resume it anyway, check "End everyone's pauses".`;
	assert.equal(await confirm(page), "Your pause has ended." + rest);
	assert.equal(await confirm(page), "Nothing was changed, because you have no pause, or have not chosen one of yours." + rest);
	assert.deepEqual(pausesOf(await state()), ["bob: corrupt"]);

	await everyone.check();
	assert.equal(await confirm(page), "The job is resumed.");
	assert.deepEqual(pausesOf(await state()), []);
});

test("Resume chooses among the user's pauses by their reason", async (t) => {
	const { page, control, state } = await openJob(t);
	for (const reason of ["deploy", "corrupt"]) await control("pause", { owner: "console user", reason });
	await nextRefresh(page);
	await openDialog(page, "Resume");
	assert.match(await confirm(page), /^Nothing was changed/);

	await page.getByLabel("Reason of the pause").selectOption("deploy");
	assert.match(await confirm(page), /^Your pause has ended/);
	assert.deepEqual(pausesOf(await state()), ["console user: corrupt"]);

	await page.getByRole("checkbox", { name: "End everyone's pauses" }).check();
	assert.equal(await confirm(page), "The job is resumed.");
});

test("a warning about a new pause cannot be confirmed with Enter, and does not cover the next pause", async (t) => {
	const { page, control, state } = await openJob(t);
	await control("pause", { owner: "ann", reason: "upgrade" });
	await nextRefresh(page);
	await openDialog(page, "Resume");
	await page.getByRole("checkbox", { name: "End everyone's pauses" }).check();
	await control("pause", { owner: "bob", reason: "DO NOT RUN", duration: 600 }); // not the last to end

	assert.match(await confirm(page), /^Nothing was changed, because the job has been paused by bob until .*: DO NOT RUN\.$/);
	await page.keyboard.press("Enter");
	await idle(page);
	assert.equal(pausesOf(await state()).length, 2);

	const read = page.getByRole("checkbox", { name: "I have read about that pause" });
	await read.check();
	await control("pause", { owner: "cy", reason: "audit" });
	assert.match(await confirm(page), /^Nothing was changed, .* by cy /);
	assert.equal(await read.isChecked(), false);

	await page.clock.resume();
	await assertAccessible(page);
	await read.check();
	assert.equal(await confirm(page), "The job is resumed.");
});

test("a retry through Settle needs a second confirmation during a pause, and other verdicts do not", async (t) => {
	const server = await serve(t);
	const page = await open(t, server.url + "/#/cluster", { clock: Date.now() });
	for (const [name, view] of [["before", "task/before"], ["meanwhile", "tasks?prefix=meanwhile"], ["done", "task/done"]]) {
		const path = "/v1/tasks/" + name;
		const pause = () => server.request("POST", path + "/pause", { owner: "ann", reason: "DO NOT RUN" });
		await runTask(server, name, { ...job, max_attempts: 1 }, "fail");

		if (name !== "meanwhile") await pause();
		await page.goto(`${server.url}/#/${view}`);
		await page.locator("dialog").waitFor({ state: "detached" });
		const text = await openDialog(page, "Settle");
		assert.equal(text.includes("DO NOT RUN. A retry ignores that pause."), name !== "meanwhile", name);
		if (name === "meanwhile") await pause();

		await page.getByLabel("Verdict").selectOption("retry");
		assert.match(await confirm(page), /^Nothing was changed, .* paused by ann until it is resumed: DO NOT RUN/, name);
		assert.equal((await server.request("GET", path)).requested, undefined, name);

		if (name === "done") await page.getByLabel("Verdict").selectOption("done");
		else await page.getByRole("checkbox", { name: "Run the job although it is paused" }).check();
		assert.match(await confirm(page), name === "done" ? /^The task is done/ : /^The task can be claimed again/, name);
	}
});

test("a trigger that the browser resends runs the job once, and another click runs it again", async (t) => {
	const { server, page, state } = await openJob(t);
	await page.route("**/trigger", async (route) => {
		await route.fetch(); // its response is lost
		await runTask(server, "report", job, "complete");
		await route.continue();
	}, { times: 1 });

	for (const isRequested of [undefined, true]) {
		await openDialog(page, "Run now");
		assert.equal(await confirm(page), "The next host that calls runs the job.");
		assert.equal((await state()).requested, isRequested);
		await page.getByRole("button", { name: "Close" }).click();
	}
});

test("an access token for one prefix can pause, trigger and resume, and cannot end its namesake's pause", async (t) => {
	const server = await serve(t, "--api-key", apiKey), path = "/v1/tasks/web%2Freport";
	await runTask(server, "web%2Freport", job, "complete");
	const { secret } = await server.request("POST", "/v1/tokens/web", { rights: ["read:web/*", "task:web/*"] });
	const page = await open(t, server.url + "/#/task/web/report", { clock: Date.now(), expectedErrors: /401|409/ });
	await signIn(page, secret);

	for (const [label, outcome] of [["Pause", /^The job is paused/], ["Run now", /^The next host/], ["Resume", /^The job is resumed/]]) {
		await openDialog(page, label);
		assert.match(await confirm(page), outcome);
		await page.getByRole("button", { name: "Close" }).click();
		await nextRefresh(page);
	}

	await server.request("POST", path + "/pause", { owner: "console user" });
	await nextRefresh(page);
	await openDialog(page, "Resume");
	assert.match(await confirm(page), /^Nothing was changed, because you have no pause/);
});

test("at cluster version 13, the dialogs send no new field, and Resume ends anyone's pause after a warning", async (t) => {
	const { page, control, state } = await openJob(t, ...heldAt13);
	const posts = recordPosts(page);
	await openDialog(page, "Run now");
	await confirm(page);
	await page.getByRole("button", { name: "Close" }).click();

	await control("pause", { owner: "ann", reason: "upgrade", duration: 600 });
	await nextRefresh(page);
	assert.match(await openDialog(page, "Resume"), /Resume ends anyone's pause/);
	assert.equal(await page.getByRole("checkbox").count(), 0);
	await control("pause", { owner: "bob", reason: "DO NOT RUN" });
	assert.match(await confirm(page), /^Nothing was changed, .* by bob /);

	await page.getByRole("checkbox").check();
	assert.equal(await confirm(page), "The job is resumed.");
	assert.equal((await state()).paused, undefined);
	assert.deepEqual(posts, [{ owner: "console user" }, { owner: "console user" }]);
});

test("at cluster version 13, a rejected pause has a remedy under the user's own name", async (t) => {
	const { page, control, state } = await openJob(t, ...heldAt13);
	await openDialog(page, "Pause");
	await control("pause", { owner: "bob", reason: "corrupt" });
	await control("trigger");
	await page.getByLabel("Duration").fill("1");

	const rejection = await confirm(page);
	assert.match(rejection, /stays paused by bob until it is resumed: corrupt\. .* repeat the reason, and leave the duration empty\.$/);
	assert.doesNotMatch(rejection, /owner|doubledutch/);

	await page.getByLabel("Reason").fill("corrupt");
	await page.getByLabel("Duration").fill("");
	assert.equal(await confirm(page), "The job is paused until it is resumed.");
	const task = await state();
	assert.deepEqual([pausesOf(task), task.requested], [["console user: corrupt"], undefined]);
});

test("Run now says why an at-most-once job must wait, and works once the job is settled", async (t) => {
	const server = await serve(t), path = "/v1/tasks/report";
	const { key, token } = await server.request("POST", path, { ...job, at_most_once: true, ttl: 600 });
	const page = await open(t, server.url + "/#/task/report", { clock: Date.now(), expectedErrors: /409/ });

	const whileRunning = await openDialog(page, "Run now");
	assert.match(whileRunning, /cannot be triggered/);
	assert.doesNotMatch(whileRunning, /runs? once/);
	assert.match(await confirm(page), /^An at-most-once attempt is running/);
	await page.getByRole("button", { name: "Cancel" }).click();

	await server.request("POST", path + "/fail", { key, unknown: true });
	await nextRefresh(page);
	assert.match(await openDialog(page, "Run now"), /unknown\. Use Settle first/);
	assert.match(await confirm(page), /^The outcome of the last attempt is unknown\. Use Settle first/);
	assert.equal((await server.request("GET", path)).requested, undefined);

	await server.request("POST", path + "/settle", { verdict: "done", token });
	assert.equal(await confirm(page), "The next host that calls runs the job.");
});

test("a pause needs no second confirmation, and no read", async (t) => {
	const { page, control, state } = await openJob(t);
	await openDialog(page, "Pause");
	await control("pause", { duration: 600 });
	await page.route("**/v1/tasks/report", (route) => route.abort());

	assert.equal(await confirm(page), "The job is paused until it is resumed.");
	assert.equal((await state()).paused.until, undefined);
});

test("Run now first shows a pause that began while its dialog was open, and passes only one", async (t) => {
	const { page, control, state } = await openJob(t);
	await openDialog(page, "Run now");
	await control("pause", { owner: "ann", reason: "upgrade", duration: 600 });
	await nextRefresh(page);
	assert.match(await confirm(page), /^Nothing was changed, .* paused by ann until .*: upgrade\.$/);
	assert.equal((await state()).requested, undefined);
	await page.getByRole("checkbox", { name: "Run the job despite that pause" }).check();
	assert.equal(await confirm(page), "The next host that calls runs the job.");
	assert.equal((await state()).requested, true);
	await page.getByRole("button", { name: "Close" }).click();

	assert.match(await openDialog(page, "Run now"), /paused by ann until .*: upgrade\. A manual run ignores that pause/);
	await control("pause", { owner: "bob" });
	assert.equal(await confirm(page), "The job cannot be triggered, because it has 2 pauses.");
	assert.equal(await page.getByRole("checkbox").count(), 0, "it offers a confirmation that cannot help");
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
