// Tests the history, the filters and the retry button of the task views.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { closeBrowser, open, serve } from "./harness.js";

after(closeBrowser);

const year = 365 * 86400;

/** Claims a task, and reports the attempt with verb: "complete" or "fail". */
async function attempt(server, name, options, verb, report = {}) {
	const { key } = await server.request("POST", "/v1/tasks/" + name, { owner: "host-1", ttl: 600, ...options });
	assert.equal((await server.request("POST", `/v1/tasks/${name}/${verb}`, { key, ...report })).http, 200);
}

test("a failed run is overdue, can be retried, and the next success clears it", async (t) => {
	const server = await serve(t), job = { every: year, overdue_after: 0.001, max_attempts: 1 };
	await attempt(server, "report", job, "fail", { error: "disk <b>full</b>" });
	const page = await open(t, server.url);
	// A slow click, which spans a refresh.
	await page.getByRole("heading", { name: "Task overdue: report" }).getByRole("link").hover();
	await page.mouse.down();
	await page.waitForResponse("**/v1/locks*");
	await page.mouse.up();
	await page.getByRole("table", { name: "Runs" }).getByRole("row", { name: /failed 1 host-1 .* disk <b>full<.b>/ }).waitFor();
	await page.getByRole("button", { name: "Retry…" }).click();
	await page.getByRole("button", { name: "Retry", exact: true }).click();
	await page.getByText("The task can be claimed again.").waitFor();
	await page.getByRole("button", { name: "Close" }).click();
	await attempt(server, "report", job, "complete");
	await page.getByRole("img", { name: "1 of 1 run succeeded" }).waitFor();
	await page.getByText("overdue", { exact: true }).waitFor({ state: "detached" });
});

test("the task list shows recent runs and skips, and can be filtered", async (t) => {
	const server = await serve(t);
	await attempt(server, "deploy", { revision: 1 }, "complete");
	await attempt(server, "deploy", { revision: 2, max_attempts: 1 }, "fail");
	await server.request("POST", "/v1/tasks/late", { every: year, start_within: 0.001 });
	const page = await open(t, server.url + "/#/tasks");
	await page.getByRole("img", { name: "1 of 2 runs succeeded. Latest: failed." }).waitFor();
	await page.getByRole("row", { name: /^late skipped/ }).waitFor();
	await page.getByLabel("Show").selectOption("failed");
	await page.getByRole("link", { name: "late" }).waitFor({ state: "detached" });
	await page.getByRole("button", { name: "Retry…" }).waitFor();
	await page.getByLabel("Name starts with").fill("x");
	await page.getByText("No task matches.").waitFor();
});
