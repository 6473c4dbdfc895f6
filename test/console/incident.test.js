import assert from "node:assert/strict";
import { after, test } from "node:test";
import { closeBrowser, open, serve } from "./harness.js";
import { stageIncident } from "./incident.js";

after(closeBrowser);

test("an incident can be diagnosed and resolved with only a mouse", async (t) => {
	const server = await serve(t);
	const { waiting } = await stageIncident(server);
	const page = await open(t, server.url);

	// The overview lists both problems and their causes.
	const findings = page.getByRole("listitem");
	await findings.filter({ hasText: "Deadlock prevented" }).getByText(/import@db-1 waits for "customers", held by export@db-2/).waitFor();
	const hungJob = findings.filter({ hasText: "Held longer than usual: nightly-report" });
	await hungJob.getByText(/report@worker-2 has held the lock for .* while 10 clients/).waitFor();

	// Force-release the hung job's lock. The dialog shows who is affected.
	await hungJob.getByRole("link", { name: "nightly-report" }).click();
	const holders = page.getByRole("table", { name: "Holders" });
	await holders.getByRole("cell", { name: "pid 4711, run of 02:00" }).waitFor();
	assert.equal(await page.getByRole("table", { name: "Queue" }).getByRole("row").count(), 11);
	await page.getByRole("button", { name: "Force-release…" }).click();
	await page.getByText("report@web-1 is next in the queue (10 waiters).").waitFor();
	await page.getByRole("button", { name: "Force-release", exact: true }).click();
	await page.getByText("Revoked 1 lease.").waitFor();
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
	await page.getByRole("button", { name: "Force-release", exact: true }).click();
	await page.getByText(/Revoked/).waitFor();
	assert.equal((await waiting.at(-1)).http, 200);
});
