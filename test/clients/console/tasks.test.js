// Tests the history, the filters and the buttons of the task views.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { closeBrowser, idle, nextRefresh, open, serve } from "./harness.js";
import { runTask } from "./incident.js";

after(closeBrowser);

const year = 365 * 86400;

async function settle(page, verdict) {
	await page.getByRole("button", { name: "Settle…" }).click();
	await page.getByLabel("Verdict").selectOption(verdict);
	await page.getByRole("button", { name: "Settle", exact: true }).click();
}

test("a failed run is overdue, can be retried, and the next success clears it", async (t) => {
	const server = await serve(t), job = { every: year, overdue_after: 0.001, max_attempts: 1 };
	await runTask(server, "report", job, "fail", { error: "disk <b>full</b>" });
	const page = await open(t, server.url);
	// A slow click, which spans a refresh.
	await page.getByRole("row", { name: "Task overdue report" }).getByRole("link").hover();
	await page.mouse.down();
	await page.waitForResponse("**/v1/locks*");
	await page.mouse.up();
	await page.getByRole("table", { name: "Runs" }).getByRole("row", { name: /failed 1 host-1 .* disk <b>full<.b>/ }).waitFor();
	await settle(page, "retry");
	await page.getByText("The task can be claimed again.").waitFor();
	await page.getByRole("button", { name: "Close" }).click();
	await runTask(server, "report", job, "complete");
	await page.getByRole("img", { name: "1 of 1 run succeeded" }).waitFor();
	await page.getByText("overdue", { exact: true }).waitFor({ state: "detached" });
});

test("the task list shows recent runs and new jobs, and can be filtered", async (t) => {
	const server = await serve(t);
	await runTask(server, "deploy", { revision: 1 }, "complete");
	await runTask(server, "deploy", { revision: 2, max_attempts: 1 }, "fail");
	await server.request("POST", "/v1/tasks/late", { every: year, start_within: 0.001 });
	const page = await open(t, server.url + "/#/tasks", { clock: Date.now() });
	await page.getByRole("img", { name: "1 of 2 runs succeeded. Latest: failed." }).waitFor();
	await page.getByRole("row", { name: /^late waiting for its first run every 365d / }).waitFor();
	await page.getByLabel("Show").selectOption("failed");
	await nextRefresh(page);
	await page.getByRole("link", { name: "late" }).waitFor({ state: "detached" });
	await page.getByRole("button", { name: "Settle…" }).waitFor();
	await page.getByLabel("Name starts with").fill("x");
	await nextRefresh(page);
	await page.getByText("No task matches.").waitFor();
});

test("the task list can show only the tasks that run, or that need action", async (t) => {
	const server = await serve(t);
	await runTask(server, "healthy", { every: year }, "complete");
	await runTask(server, "failing", { every: year, overdue_after: 0.001 }, "fail");
	await runTask(server, "given-up", { max_attempts: 1 }, "fail");
	await server.request("POST", "/v1/tasks/migration", { ttl: 600 });
	const page = await open(t, server.url + "/#/tasks", { clock: Date.now() });
	for (const [label, names] of [["Running", ["migration"]], ["Needs action", ["failing", "given-up"]]]) {
		await page.getByLabel("Show").selectOption({ label });
		await nextRefresh(page);
		assert.deepEqual(await page.locator("td:first-child").allInnerTexts(), names);
	}
});

test("an overdue job comes first, even from a later page, and does not look done", async (t) => {
	const server = await serve(t);
	await runTask(server, "zebra", { every: 1 }, "complete");
	for (let i = 0; i < 50; i++) await server.request("POST", "/v1/tasks/job-" + i, { ttl: 600 });
	const page = await open(t, server.url + "/#/tasks");
	const first = page.getByRole("table", { name: "Tasks" }).getByRole("row").nth(1);
	await first.and(page.getByRole("row", { name: /^zebra overdue every 1s \d\d:\d\d:\d\d / })).waitFor();
});

test("a run whose outcome is unknown can be settled", async (t) => {
	const server = await serve(t);
	await server.request("POST", "/v1/tasks/invoices", { at_most_once: true, ttl: 0.1 });
	const page = await open(t, server.url + "/#/tasks");
	await page.getByRole("row", { name: /^invoices unknown/ }).waitFor();
	await settle(page, "done");
	await page.getByText("The task is done.").waitFor();
	assert.equal((await server.request("GET", "/v1/tasks/invoices")).status, "done");
});

test("a job's page shows all times in the zone of its schedule", async (t) => {
	const server = await serve(t);
	const error = "stale since 2020-01-01 00:00:00 UTC";
	await runTask(server, "yearly", { cron: "30 2 1 1 *", zone: "Asia/Tokyo", start_within: 2 * year, overdue_after: 0.001 }, "fail", { error });
	const page = await open(t, server.url + "/#/task/yearly", { timezoneId: "America/Chicago" });
	const card = page.getByRole("listitem").filter({ hasText: "Task overdue" });
	await card.getByText(/^The run scheduled for .*02:30:00/).waitFor();
	await card.getByText(/To retry the run scheduled for .*02:30:00/).waitFor();
	await page.getByText("Times in Asia/Tokyo").waitFor();
	await page.getByRole("table", { name: "Runs" }).getByRole("row", { name: /^(01.01.\d+, )?02:30:00 / }).waitFor();
	assert.ok((await card.innerText()).includes(error), "a client's text was changed");
	assert.doesNotMatch((await page.locator("main").innerText()).replaceAll(error, ""), /UTC/);
	await page.getByRole("link", { name: "Locks", exact: true }).click();
	await page.getByText("Times in America/Chicago").waitFor();
});

test("a missed run can be marked as done by hand, and the history says who did it", async (t) => {
	const server = await serve(t);
	await runTask(server, "report", { every: 1, overdue_after: 0.001 }, "complete");
	const page = await open(t, server.url + "/#/task/report");
	await settle(page, "done");
	await page.getByText("The task is done.").waitFor();
	await page.getByRole("button", { name: "Close" }).click();
	await page.getByRole("table", { name: "Runs" }).getByRole("row", { name: /succeeded .* settled by console user/ }).waitFor();
});

test("the dialog names the run that it settles", async (t) => {
	const server = await serve(t);
	await runTask(server, "failed", { cron: "30 2 1 1 *", start_within: 2 * year, max_attempts: 1 }, "fail");
	await runTask(server, "missed", { every: 1, overdue_after: 0.001 }, "complete");

	const expected = { failed: /The run of .*02:30:00 has not succeeded/, missed: /applies to the latest overdue run/ };
	for (const [name, text] of Object.entries(expected)) {
		const page = await open(t, server.url + "/#/task/" + name);
		await page.getByRole("button", { name: "Settle…" }).click();
		assert.match(await page.getByRole("dialog").innerText(), text);
	}
});

test("a job can be paused, run now and resumed, and its output stays text", async (t) => {
	const server = await serve(t), job = { every: year, max_attempts: 1 };
	await runTask(server, "report", job, "fail", { error: "exit code 1", output: "  copying\n<img src=x> disk full" });
	const page = await open(t, server.url + "/#/task/report", { clock: Date.now() });
	assert.equal(await page.locator("dd pre").innerText(), "  copying\n<img src=x> disk full");
	const act = async (label, fill) => {
		await page.getByRole("button", { name: label + "…" }).click();
		await fill?.();
		await page.getByRole("button", { name: label, exact: true }).click();
		await page.getByRole("button", { name: "Close" }).click();
	};
	await act("Pause", () => page.getByLabel("Reason").fill("<b>upgrade</b>"));
	await nextRefresh(page);
	await page.getByText("by console user until it is resumed: <b>upgrade</b>").waitFor();
	await act("Run now");
	await runTask(server, "report", job, "complete");
	await nextRefresh(page);
	await page.getByRole("table", { name: "Runs" }).getByRole("row", { name: /succeeded .* manual run, triggered by console user/ }).waitFor();
	await act("Resume");
	await nextRefresh(page);
	await page.getByRole("table", { name: "Pauses" }).getByRole("row", { name: /console user <b>upgrade<.b> console user/ }).waitFor();
	await page.getByText("paused", { exact: true }).waitFor({ state: "detached" });
});

test("a job that awaits its retry says so, and offers that retry", async (t) => {
	const server = await serve(t), job = { every: year, retry_delay: 3000 };
	await runTask(server, "report", job, "fail");
	const page = await open(t, server.url + "/#/task/report", { clock: Date.now() });
	await page.locator("dd").getByText("awaiting retry").waitFor();
	await page.getByRole("button", { name: "Run now…" }).click();
	await page.getByText("A retry is pending").waitFor();
	await page.keyboard.press("Escape");
	await settle(page, "retry");
	await page.getByRole("button", { name: "Close" }).click();
	await nextRefresh(page);
	await page.getByText("at the next call").waitFor();
	await runTask(server, "report", job, "complete");
	await nextRefresh(page);
	await page.getByRole("img", { name: "1 of 1 run succeeded" }).waitFor();
});

test("the task list can settle a job that awaits its retry", async (t) => {
	const server = await serve(t), job = { every: year, retry_delay: 3000 };
	await runTask(server, "report", job, "fail");
	const page = await open(t, server.url + "/#/tasks");
	assert.match(await page.getByRole("row", { name: "report" }).innerText(), /Settle…/);
	await settle(page, "retry");
	await page.getByText("The task can be claimed again.").waitFor();
	await runTask(server, "report", job, "complete");
});

test("Settle applies to the run that the card names, even after a failed manual run", async (t) => {
	const server = await serve(t), job = { every: year, max_attempts: 1 };
	await runTask(server, "report", job, "fail");
	await server.request("POST", "/v1/tasks/report/trigger", {});
	await runTask(server, "report", job, "fail");
	const page = await open(t, server.url + "/#/task/report");
	await page.getByText("To retry the run scheduled for").first().waitFor();

	await settle(page, "done");
	await page.getByText("The task is done.").waitFor();
	const { runs } = await server.request("GET", "/v1/tasks/report/history");
	assert.deepEqual(runs.map((run) => [run.triggered_by ? "manual" : "scheduled", run.outcome]), [["manual", "failed"], ["scheduled", "succeeded"]]);
});

test("an unknown run can be settled after a later success", async (t) => {
	const server = await serve(t), job = { every: year, at_most_once: true };
	await runTask(server, "report", job, "fail");
	await server.request("POST", "/v1/tasks/report/trigger", {});
	await runTask(server, "report", job, "fail", { unknown: true }); // the manual run
	await runTask(server, "report", job, "complete"); // the retry of the scheduled run
	const page = await open(t, server.url + "/#/task/report", { clock: Date.now() });
	await settle(page, "done");
	await page.getByRole("button", { name: "Close" }).click();
	await nextRefresh(page);
	await page.getByRole("img", { name: "2 of 2 runs succeeded" }).waitFor();
});

test("on a phone, a failed job's values and output have the full width", async (t) => {
	const server = await serve(t), width = 390;
	await runTask(server, "report", { every: year, max_attempts: 1 }, "fail", { error: "exit code 1", output: "pg_dump: no space left on device" });
	const page = await open(t, server.url + "/#/task/report", { viewport: { width, height: 844 } });
	await page.locator("dd pre").waitFor();
	const { narrowest, pageWidth } = await page.evaluate(() => ({
		narrowest: Math.min(...[...document.querySelectorAll("dd")].map((value) => value.clientWidth)),
		pageWidth: document.documentElement.scrollWidth,
	}));
	assert.ok(narrowest > 0.8 * width, `a value is only ${narrowest}px wide`);
	assert.equal(pageWidth, width);
});

/** Returns the value of a row on a task's page. */
const fact = (page, label) => page.locator(`dt:text-is("${label}") + dd`);

test("a job's page lists its replicas as text, and a crontab's has no list", async (t) => {
	const server = await serve(t), job = { every: year };
	await runTask(server, "report", job, "complete");
	const page = await open(t, server.url + "/#/task/report", { clock: Date.now() });
	await fact(page, "Next run").waitFor();
	assert.equal(await fact(page, "Replicas").count(), 0);

	for (const owner of ["web-1", "<b>web-2</b>"]) await server.request("POST", "/v1/tasks/report/due", { ...job, owner });
	await nextRefresh(page);
	assert.equal(await fact(page, "Replicas").innerText(), "<b>web-2</b>\nweb-1");
});

test("a job whose replicas have gone says so", async (t) => {
	const server = await serve(t);
	await runTask(server, "report", { every: year }, "complete");
	const page = await open(t, server.url + "/#/task/report", { clock: Date.now() });
	const task = await server.request("GET", "/v1/tasks/report");
	await page.route("**/v1/tasks/report", (route) => route.fulfill({ json: { ...task, replicas: [] } }));
	await nextRefresh(page);
	assert.equal(await fact(page, "Replicas").innerText(), "none");
});

test("the task list does not show a job without replicas as done", async (t) => {
	const server = await serve(t);
	const replicas = { abandoned: [], attended: [{ owner: "web-1" }], crontab: undefined };
	for (const name of Object.keys(replicas)) await runTask(server, name, { every: year }, "complete");
	const page = await open(t, server.url + "/#/tasks", { clock: Date.now() });
	await page.getByRole("row", { name: "abandoned" }).waitFor();
	const listed = await server.request("GET", "/v1/tasks?runs=true");
	const tasks = listed.tasks.map((task) => ({ ...task, replicas: replicas[task.name] }));
	await page.route((url) => url.pathname === "/v1/tasks" && !url.searchParams.has("only"), (route) => route.fulfill({ json: { tasks } }));
	await nextRefresh(page);
	assert.deepEqual(await page.locator("tbody .tag").allInnerTexts(), ["no replica", "done", "done"]);
});

test("the task list shows a failed job's next run beside its button", async (t) => {
	const server = await serve(t);
	await runTask(server, "report", { every: year, max_attempts: 1 }, "fail");
	const page = await open(t, server.url + "/#/tasks");
	assert.match(await page.getByRole("row", { name: "report" }).getByRole("cell").last().innerText(), /^in \d\S+\s+Settle…$/);
});

test("a job's next run is its retry or its next scheduled time, whichever is first", async (t) => {
	const server = await serve(t), inTwoDays = new Date(Date.now() + 2 * 86400_000);
	const job = { cron: `0 0 ${inTwoDays.getUTCDate()} * *`, start_within: 2 * year };
	await runTask(server, "short-delay", { ...job, retry_delay: 3000 }, "fail");
	await runTask(server, "long-delay", { ...job, retry_delay: 30 * 86400 }, "fail");
	await server.request("POST", "/v1/tasks/running", { ...job, ttl: 3600 });

	for (const [name, expected] of [["short-delay", /^in \d+m\d+s$/], ["long-delay", /^in ([12]d|23h)/], ["running", /^in ([12]d|23h)/]]) {
		const page = await open(t, server.url + "/#/task/" + name);
		assert.match(await fact(page, "Next run").innerText(), expected, name);
	}
});

const lateCron = () => `0 ${new Date(Date.now() - 6 * 3600_000).getUTCHours()} * * *`;

test("a new job's page does not show the run from before its deployment", async (t) => {
	const server = await serve(t);
	await server.command("run", "--cron", lateCron(), "new", "--", "true");
	const page = await open(t, server.url + "/#/task/new");
	assert.equal(await fact(page, "Status").innerText(), "waiting for its first run");
	assert.doesNotMatch(await page.locator("main").innerText(), /not run|skipped/);
});

test("the page of a job that is not new explains a skipped run", async (t) => {
	const server = await serve(t);
	await runTask(server, "report", { every: year }, "fail");
	await server.command("run", "--cron", lateCron(), "report", "--", "true");
	const page = await open(t, server.url + "/#/task/report");
	assert.match(await fact(page, "Result").innerText(), /^not run: /);
});

test("a retry that cannot get its lock leaves the failed attempt's facts, and links to that lock", async (t) => {
	const server = await serve(t);
	await server.acquire("unrelated", { owner: "dead-host-2", ttl: 600 });

	for (const [name, lock, flags] of [
		["report", "report", ["report"]],
		["backup", "db", ["db", "--once", "backup"]],
		["export", "orders", ["--lock", "cache", "--lock", "orders", "--once", "export"]],
	]) {
		const metadata = name + ".sh"; // all hosts of a job run the same command
		const dead = { owner: "dead-host", ttl: 600, metadata };
		const { key } = await server.acquire(lock, dead);
		const { token } = await server.request("POST", "/v1/tasks/" + name, { ...dead, every: year, retry_delay: 0 });
		await server.request("POST", `/v1/tasks/${name}/stop`, { token, owner: "Bob", reason: "dead", now: true });
		const stopped = await server.request("GET", "/v1/tasks/" + name);

		// A replica reserves the claim and gives it up. A call from a crontab tries the lock first.
		const reserved = await server.request("POST", "/v1/tasks/" + name, { owner: "healthy-host", every: year, metadata }, { "Task-Reserve": "true" });
		await server.request("POST", `/v1/tasks/${name}/fail`, { key: reserved.key });
		await server.command("run", ...flags, "--every", year + "s", "--reason", metadata, "--nonblock", "--", "true");

		const page = await open(t, server.url + "/#/task/" + name);
		assert.equal(await fact(page, "Owner").innerText(), "dead-host", name);
		const started = await fact(page, "Started").locator("time").getAttribute("datetime");
		assert.ok(Math.abs(Date.parse(started) - Date.parse(stopped.since)) <= 1, `${name} started at ${started}`);
		assert.match(await fact(page, "Error").innerText(), /stopped by Bob/, name);
		assert.match(await fact(page, "Next run").innerText(), /^blocked .* is held by dead-host/, name);
		assert.deepEqual(await fact(page, "Blocked by").getByRole("link").allInnerTexts(), [lock, "dead-host"], name);
		await server.release(lock, key);
	}
});

test("a reserved retry is not shown with the error of the attempt before it", async (t) => {
	const server = await serve(t), job = { every: year, retry_delay: 0, max_attempts: 3 };
	await runTask(server, "report", job, "fail", { error: "disk full" });
	await server.request("POST", "/v1/tasks/report", { ...job, ttl: 600 }, { "Task-Reserve": "true" });
	const page = await open(t, server.url + "/#/task/report");
	assert.equal(await fact(page, "Attempt").innerText(), "2 of 3, whose work has not started");
	assert.equal(await fact(page, "Error").count(), 0);
	assert.equal(await fact(page, "Earlier error").innerText(), "disk full");
});

test("a job without a replica needs action, unless it is paused", async (t) => {
	const server = await serve(t);
	const replicas = { abandoned: [], attended: [{ owner: "web-1" }], crontab: undefined, failing: [], retired: [] };
	for (const name of Object.keys(replicas)) await runTask(server, name, { every: year }, name === "failing" ? "fail" : "complete");
	await server.request("POST", "/v1/tasks/retired/pause", {});
	const page = await open(t, server.url + "/#/tasks?only=needs_action", { clock: Date.now() });
	await page.route("**/v1/tasks?*", async (route) => {
		const { tasks } = await (await route.fetch()).json();
		await route.fulfill({ json: { tasks: tasks.map((task) => ({ ...task, replicas: replicas[task.name] })) } });
	});

	await nextRefresh(page);
	assert.deepEqual(await page.locator("td:first-child").allInnerTexts(), ["abandoned", "failing"]);
	assert.equal(await page.getByRole("img", { name: "1 of 1 run succeeded" }).count(), 1);
});

test("a new job that misses its first time is called missed, as in its history", async (t) => {
	const server = await serve(t);
	// A call that is too late only creates the job. One within the first microsecond would run it.
	await server.request("POST", "/v1/tasks/report", { every: 1, start_within: 0.000001, overdue_after: 3600 });
	while ((await server.request("GET", "/v1/tasks/report/history")).runs[0].outcome !== "missed") await sleep(100);

	const page = await open(t, server.url + "/#/task/report");
	assert.equal(await fact(page, "Status").innerText(), "missed");
	assert.deepEqual(await page.locator("dt").allInnerTexts(), ["Status", "Schedule", "Next run", "Waiters"]);
	await page.getByRole("link", { name: "Tasks" }).click();
	assert.equal(await page.locator('[data-label="Status"]').innerText(), "missed");
});

test("a run that no host has started says how long it has been due", async (t) => {
	const server = await serve(t);
	await server.command("run", "--cron", lateCron(), "new", "--", "true");
	const page = await open(t, server.url + "/#/task/new", { clock: Date.now() });
	const task = await server.request("GET", "/v1/tasks/new");
	const response = { headers: { Date: "Wed, 01 Jan 2020 00:04:44 GMT" }, json: { ...task, next_attempt: "2020-01-01T00:00:00Z" } };
	await page.route("**/v1/tasks/new", (route) => route.fulfill(response));
	await page.route("**/v1/tasks/new/history", (route) => route.fulfill({ ...response, json: { runs: [] } }));
	await nextRefresh(page);
	assert.equal(await fact(page, "Next run").innerText(), "due for 4m44s");
});

test("a period that ends or starts on another day has both dates", async (t) => {
	const server = await serve(t);
	await runTask(server, "report", { every: 86400 }, "complete");
	const page = await open(t, server.url + "/#/task/report");
	assert.match(await fact(page, "Scheduled run").innerText(), /^[\d/]{10}, [\d:]{8} to [\d/]{10}, [\d:]{8}$/);
});

test("the front page and the task list name the zone of a job's times", async (t) => {
	const server = await serve(t), job = { cron: "30 2 1 1 *", zone: "Asia/Tokyo", start_within: 2 * year };
	await runTask(server, "healthy", job, "complete");
	await runTask(server, "failed", { ...job, max_attempts: 1 }, "fail");
	const page = await open(t, server.url, { timezoneId: "Asia/Kolkata" });
	await page.getByRole("button", { name: "Task failed" }).click();
	assert.match(await page.locator(".details").innerText(), /23:00:00 GMT\+5:30/);

	await page.getByRole("link", { name: "Tasks" }).click();
	assert.match(await page.getByRole("row", { name: "healthy" }).locator("time").innerText(), /:\d\d GMT\+5:30$/);
});

test("a manual run has one attempt", async (t) => {
	const server = await serve(t), job = { every: year, max_attempts: 3 };
	await runTask(server, "report", job, "complete");
	await server.request("POST", "/v1/tasks/report/trigger", {});
	await runTask(server, "report", job, "fail");
	const page = await open(t, server.url + "/#/task/report");
	assert.equal(await fact(page, "Attempt").innerText(), "1 of 1");
});

test("a schedule's durations are not rounded", async (t) => {
	const server = await serve(t);
	await runTask(server, "report", { every: 24.5 * 3600, start_within: 2 * 86400 + 1, overdue_after: 90.5 }, "complete");
	const page = await open(t, server.url + "/#/task/report");
	assert.equal(await fact(page, "Schedule").innerText(), "every 1d30m, start within 2d1s, overdue after 1m30.5s");
});

test("after a retry through Settle, the facts count the attempts as the finding does", async (t) => {
	const server = await serve(t), job = { every: year, max_attempts: 3, retry_delay: 3000 };
	await runTask(server, "report", job, "fail");
	const page = await open(t, server.url + "/#/task/report", { clock: Date.now() });
	await settle(page, "retry");
	await page.getByRole("button", { name: "Close" }).click();
	await runTask(server, "report", job, "fail");
	await nextRefresh(page);

	assert.match(await page.locator(".cards").innerText(), /Attempt 2 of the run/);
	assert.equal(await fact(page, "Attempt").innerText(), "2 (1 of 3 since it was settled)");
});

test("a rejection looks unlike a success, and has its times in the page's zone", async (t) => {
	const server = await serve(t), job = { cron: "30 2 1 1 *", zone: "Asia/Tokyo", start_within: 2 * year, max_attempts: 1 };
	await runTask(server, "report", job, "fail");
	const page = await open(t, server.url + "/#/task/report", { clock: Date.now(), expectedErrors: /409/ });
	const outcome = page.getByRole("dialog").getByRole("status");
	const color = () => outcome.evaluate((element) => getComputedStyle(element).color);

	const detail = "The retry of the run of 2020-01-01 17:30:00 UTC is still pending.";
	await page.route("**/settle", (route) => route.fulfill({ status: 409, json: { code: "task_changed", detail } }), { times: 1 });
	await settle(page, "retry");
	await idle(page);
	assert.equal(await outcome.innerText(), "The retry of the run of 02/01/2020, 02:30:00 is still pending.");
	const colorOfRejection = await color();

	await page.getByRole("button", { name: "Settle", exact: true }).click();
	await page.getByText("The task can be claimed again.").waitFor();
	assert.notEqual(await color(), colorOfRejection);
});
