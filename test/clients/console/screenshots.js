// Generates the screenshots for the README and the manual: node screenshots.js DIRECTORY
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { closeBrowser, cluster, open } from "./harness.js";
import { stageBadDay } from "./incident.js";

const [, , directory = "../../../docs/pictures"] = process.argv;
const cleanups = [];
// A stand-in for a test context. Its cleanup functions run at the end of the script.
const script = /** @type {import("node:test").TestContext} */ ({ after: (cleanup) => cleanups.push(cleanup) });

const { server } = await stageBadDay(script, await cluster(script));

/** @param {string} name @param {string} view @param {string} ready @param {object} options */
async function screenshot(name, view, ready, options) {
	const page = await open(script, server.url + "/#/" + view, options);
	await page.getByText(ready).first().waitFor();
	await page.getByText("live", { exact: true }).waitFor();
	await page.screenshot({ fullPage: true, path: join(directory, name + ".png"), animations: "disabled" });
	await page.close();
}

/** Runs a job every two seconds. It has a bad period in between, and finally keeps failing. */
async function stageFailingJob() {
	const path = "/v1/tasks/export-orders", period = 2000;
	for (const [i, step] of ["complete", "complete", "absent", "complete", "complete", "fail", "fail"].entries()) {
		await sleep(period - (Date.now() % period) + 100);
		if (step === "absent") continue;
		const { key } = await server.request("POST", path, { every: period / 1000, max_attempts: 3, owner: `cron@host-${1 + (i % 3)}` });
		await sleep(300 + 50 * i);
		await server.request("POST", `${path}/${step}`, step === "fail" ? { key, error: "the warehouse API returned 503" } : { key, result: `${40 + 7 * i} orders` });
	}
}

const wide = { viewport: { width: 1280, height: 800 } };
await screenshot("console-light", "", "billing@worker-1", { ...wide, colorScheme: "light" });
await screenshot("console-dark", "lock/billing", "Held too long", { ...wide, colorScheme: "dark" });
await stageFailingJob();
await screenshot("console-task", "task/export-orders", "Task overdue", { ...wide, colorScheme: "light" });
for (const cleanup of cleanups) await cleanup();
await closeBrowser();
process.exit();
