// Tests the console with the jobs of a real library, whose replicas react to what an operator does.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { after, test } from "node:test";
import { fileURLToPath } from "node:url";
import { addCleanup, apiKey, closeBrowser, open, serve, signIn } from "./harness.js";

after(closeBrowser);

/** An application with two jobs, each of which fails once. */
const application = `
import logging
from doubledutch import Client

logging.disable()

def failing_once():
    errors = [ValueError("<b>no such table</b>")]
    def work():
        if errors:
            raise errors.pop()
    return work

dd = Client(owner="<i>web-1</i>")
for name in ["payroll/export", "web/report"]:
    dd.schedule(name, failing_once(), every=365 * 86400, max_attempts=1)
print("scheduled", flush=True)
dd.run_forever()
`;

/** Starts the application, and waits until the server has accepted its jobs. */
async function startReplica(t, server) {
	const env = {
		PATH: process.env.PATH,
		PYTHONPATH: fileURLToPath(new URL("../../../clients/python", import.meta.url)),
		DOUBLEDUTCH_SERVER: server.url,
		DOUBLEDUTCH_API_KEY: apiKey,
	};
	const replica = spawn("python3", ["-B", "-c", application], { env, stdio: ["ignore", "pipe", "inherit"] });
	addCleanup(t, () => replica.kill("SIGKILL"));

	const exited = once(replica, "exit").then(() => "exited");
	assert.equal(await Promise.race([once(replica.stdout, "data").then(() => "scheduled"), exited]), "scheduled");
}

/** Returns the value of a row on a task's page. */
const fact = (page, label) => page.locator(`dt:text-is("${label}") + dd`);

/** Confirms the open dialog, and closes it. */
async function confirm(page, label) {
	await page.getByRole("button", { name: label, exact: true }).click();
	await page.getByRole("button", { name: "Close" }).click();
}

test("an access token for one prefix sees a library's job fail, retries it, and runs it again", async (t) => {
	const server = await serve(t, "--api-key", apiKey);
	await startReplica(t, server);
	const { secret } = await server.request("POST", "/v1/tokens/web", { rights: ["task:web/*"] });

	const page = await open(t, server.url + "/#/tasks", { expectedErrors: /401/ });
	const row = (state) => page.getByRole("row", { name: new RegExp(`^web/report ${state} `) });
	await signIn(page, secret);
	await row("failed").waitFor();
	assert.deepEqual(await page.locator('[data-label="Task"]').allInnerTexts(), ["web/report"]);

	await page.getByRole("link", { name: "web/report" }).click();
	await page.reload();
	assert.equal(await fact(page, "Error").innerText(), "ValueError: <b>no such table</b>");
	assert.equal(await fact(page, "Replicas").innerText(), "<i>web-1</i>");

	await page.goBack();
	await row("failed").getByRole("button", { name: "Settle…" }).click();
	await page.getByLabel("Verdict").selectOption("retry");
	await confirm(page, "Settle");

	await row("done").getByRole("link", { name: "web/report" }).click();
	await page.getByRole("button", { name: "Run now…" }).click();
	await page.getByText("The job runs once, within seconds.").waitFor();
	await confirm(page, "Run now");
	await page.getByRole("table", { name: "Runs" }).getByText("succeeded").nth(1).waitFor();
});
