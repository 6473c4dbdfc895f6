import assert from "node:assert/strict";
import { after, test } from "node:test";
import { closeBrowser, nextRefresh, open, serve } from "./harness.js";
import { stageIncident, stageStuckLocks } from "./incident.js";

after(closeBrowser);

test("an incident can be diagnosed and resolved with only a mouse", async (t) => {
	const server = await serve(t);
	const { waiting } = await stageIncident(server);
	const page = await open(t, server.url);

	// The overview lists both problems and their causes.
	const findings = page.getByRole("table", { name: "Findings" }).getByRole("row");
	await page.getByRole("button", { name: "Deadlock prevented" }).click();
	await findings.getByText(/import@db-1 waits for "customers", held by export@db-2/).waitFor();
	const hungJob = findings.filter({ hasText: "Holder not renewing" });
	await hungJob.getByText(/report@worker-2 has not renewed for .*; 10 waiting/).waitFor();

	// Force-release the hung job's lock. The dialog shows who is affected.
	await hungJob.getByRole("link", { name: "nightly-report" }).click();
	const holders = page.getByRole("table", { name: "Holders" });
	await holders.getByRole("cell", { name: "pid 4711, run of 02:00" }).waitFor();
	assert.equal(await page.getByRole("table", { name: "Queue" }).getByRole("row").count(), 11);
	await page.getByRole("button", { name: "Force-release…" }).click();
	await page.getByText("report@web-1 is next in the queue (10 waiters).").waitFor();
	await page.getByRole("checkbox", { name: "Now" }).check();
	await page.getByRole("button", { name: "Force-release", exact: true }).click();
	await page.getByText("1 lease has ended.").waitFor();
	await page.getByRole("button", { name: "Close" }).click();
	await holders.getByRole("cell", { name: "report@web-1", exact: true }).waitFor();
	assert.equal((await waiting[0]).http, 200);

	// Follow the deadlock finding to its lock, and resolve the deadlock.
	await page.getByRole("link", { name: "Locks", exact: true }).click();
	await findings.filter({ hasText: "Deadlock prevented" }).getByRole("link").click();
	await page.getByRole("heading", { level: 1, name: /^(orders|customers)$/ }).waitFor();
	await page.getByRole("link", { name: "Locks", exact: true }).click();
	await page.getByRole("table", { name: "Locks" }).getByRole("link", { name: "customers" }).click();
	await page.getByRole("button", { name: "Force-release…" }).click();
	await page.getByText("import@db-1 is next in the queue (1 waiter).").waitFor();
	await page.getByRole("checkbox", { name: "Now" }).check();
	await page.getByRole("button", { name: "Force-release", exact: true }).click();
	await page.getByText("1 lease has ended.").waitFor();
	assert.equal((await waiting.at(-1)).http, 200);
});

test("one holder of a semaphore can be force-released without the others", async (t) => {
	const server = await serve(t);
	for (const owner of ["older", "dead", "gone", "newer"]) await server.acquire("gpu", { owner, slots: 4, ttl: 600 });
	const holders = async () => (await server.request("GET", "/v1/locks/gpu")).holders;
	const page = await open(t, server.url + "/#/lock/gpu", { clock: Date.now(), expectedErrors: /status of 4/ });
	const dialog = page.getByRole("dialog");
	await page.getByRole("button", { name: "Force-release dead" }).click();
	assert.doesNotMatch(await dialog.innerText(), /\b(older|newer)/);
	await page.getByRole("checkbox", { name: "Now" }).check();
	await dialog.getByRole("button", { name: "Force-release this holder" }).click();
	await dialog.getByText("1 lease has ended.").waitFor();
	await dialog.getByRole("button", { name: "Close" }).click();

	// The holder leaves while the dialog is open.
	await page.getByRole("button", { name: "Force-release gone" }).click();
	await server.request("DELETE", "/v1/locks/gpu/holders?reason=test&now=true&only_token=" + (await holders())[1].token);
	await dialog.getByRole("button", { name: "Force-release this holder" }).click();
	await dialog.getByText("this holder has already released or lost the lock").waitFor();
	await dialog.getByRole("button", { name: "Cancel" }).click();
	assert.deepEqual((await holders()).map((x) => x.owner), ["older", "newer"]);

	await nextRefresh(page);
	await page.getByRole("button", { name: "Force-release all 2 leases…" }).click();
	await dialog.getByRole("button", { name: "Force-release all 2 leases" }).click();
	await dialog.getByText("2 leases are stopping.").waitFor();
});

test("the first page tells a dead holder, a hung one and a subtree lock from a healthy leader", async (t) => {
	const server = await serve(t);
	await stageStuckLocks(t, server);
	const page = await open(t, server.url);
	const finding = (name) => page.getByRole("table", { name: "Findings" }).getByRole("row", { name });
	await finding(/Holder not renewing export export@worker-3 has not renewed/).waitFor();
	await finding(/Held too long billing billing@worker-1 .* still renews/).waitFor();
	await finding(/Subtree blocked tenants\/42\/ .* blocks 3 clients/).waitFor();

	// The leader's lease is the oldest, so it would have been reported by now.
	const { findings } = await server.request("GET", "/v1/attention");
	assert.deepEqual(findings.filter((f) => f.lock === "scheduler" || (f.kind === "not_renewing" && f.lock !== "export")), []);
	assert.equal(await finding("Held too long export").count(), 0);
	await page.getByRole("row", { name: /^scheduler election scheduler@host-1 / }).waitFor();
	await page.getByRole("row", { name: /^export Holder not renewing export@worker-3 .* not yet / }).waitFor();
	await page.getByRole("row", { name: /^tenants\/42\/ subtree Subtree blocked .* 0 \(\+3 blocked\)$/ }).waitFor();
	await page.getByRole("link", { name: "billing" }).first().click();
	await page.getByRole("table", { name: "Holders" }).getByRole("cell", { name: /s ago$/ }).waitFor();
	await page.getByRole("table", { name: "Queue" }).getByRole("cell", { name: "unknown" }).nth(1).waitFor();
});
