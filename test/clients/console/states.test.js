// Tests that the console shows the server's conclusions about tasks.
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { after, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { apiKey, closeBrowser, nextRefresh, open, serve, signIn } from "./harness.js";
import { runTask } from "./incident.js";

after(closeBrowser);

const { cases } = JSON.parse(await readFile(new URL("../../cases/task-states.json", import.meta.url), "utf8"));

/** Returns the value of a row on a task's page. */
const fact = (page, label) => page.locator(`dt:text-is("${label}") + dd`);

/** Brings about the situation of a case. */
async function play(server, { task, steps }) {
	let placeholders = {};
	for (const step of steps) {
		if (step.sleep) {
			await sleep(step.sleep * 1000);
			continue;
		}

		const body = Object.fromEntries(Object.entries(step.body ?? {}).map(([field, value]) => [field, placeholders[value] ?? value]));
		const response = await server.request("POST", step.post, body, step.headers);
		assert.ok([200, 202].includes(response.http), `${task}: ${step.post}: ${response.detail}`);
		if (response.key) placeholders = { $key: response.key, $token: response.token };
	}
}

test("each situation of the shared table has its state, button and blockers", async (t) => {
	const server = await serve(t);
	await Promise.all(cases.map((situation) => play(server, situation)));

	const page = await open(t, server.url + "/#/tasks", { clock: Date.now() });
	await page.getByRole("table", { name: "Tasks" }).waitFor();
	for (const { task, console: label, state, to_settle: toSettle } of cases) {
		const row = page.locator("tbody tr", { has: page.locator(`a[href="#/task/${encodeURIComponent(task)}"]`) });
		assert.equal(await row.locator('[data-label="Status"]').innerText(), label, task);
		assert.equal(await row.getByRole("button", { name: "Settle…" }).count(), toSettle ? 1 : 0, task);
		assert.equal(/^blocked/.test(await row.locator('[data-label="Next run"]').innerText()), state === "blocked", task);
		assert.equal(await row.locator(".tag.good").count(), label.endsWith("done") ? 1 : 0, task);
	}

	for (const { task, console: label, to_settle: toSettle, blockers = [] } of cases) {
		await page.goto(`${server.url}/#/task/${encodeURIComponent(task)}`);
		await page.getByRole("heading", { level: 1, name: task, exact: true }).waitFor();
		assert.equal(await fact(page, "Status").innerText(), label, task);
		assert.equal(await page.getByRole("button", { name: "Settle…" }).count(), toSettle ? 1 : 0, task);
		assert.deepEqual(await fact(page, "Blocked by").locator('a[href^="#/lock/"]').allInnerTexts(), blockers, task);
	}
});

test("an earlier unknown run can be found and settled in the list", async (t) => {
	const server = await serve(t), job = { every: 365 * 86400, at_most_once: true };
	await runTask(server, "report", job, "fail");
	await server.request("POST", "/v1/tasks/report/trigger", {});
	await runTask(server, "report", job, "fail", { unknown: true }); // the manual run
	await runTask(server, "report", job, "complete"); // the retry of the scheduled run

	const page = await open(t, server.url + "/#/tasks?only=failed", { clock: Date.now() });
	await page.getByRole("row", { name: /^report unknown/ }).getByRole("button", { name: "Settle…" }).click();
	await page.getByLabel("Verdict").selectOption("done");
	await page.getByRole("button", { name: "Settle", exact: true }).click();
	await nextRefresh(page);
	await page.getByText("No task matches.").waitFor();
});

test("an access token sees only the blockers that it may read, and can follow them", async (t) => {
	const server = await serve(t, "--api-key", apiKey), dead = { owner: "dead-host", ttl: 600, metadata: "backup.sh" };
	for (const name of ["web/db", "payroll"]) await server.acquire(name, dead);
	const { token } = await server.request("POST", "/v1/tasks/web%2Fbackup", dead);
	await server.request("POST", "/v1/tasks/web%2Fbackup/stop", { token, reason: "dead", now: true });
	const { secret } = await server.request("POST", "/v1/tokens/web", { rights: ["read:web/*"] });

	const page = await open(t, server.url + "/#/task/web/backup", { expectedErrors: /401/ });
	await signIn(page, secret);
	assert.match(await fact(page, "Blocked by").innerText(), /^web\/db, held by dead-host with fencing token \d+$/);
	await page.getByRole("link", { name: "web/db" }).click();
	await page.getByRole("table", { name: "Holders" }).getByText("dead-host").waitFor();
});
