// Tests what happens to a dialog and to the keyboard focus when the page changes behind the dialog.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { closeBrowser, nextRefresh, open, serve } from "./harness.js";
import { runTask } from "./incident.js";

after(closeBrowser);

const job = { every: 365 * 86400, max_attempts: 1 };

/** Waits until the dialog is gone, and returns "main" or the text of the element with the focus. */
async function focusAfterDialog(page) {
	await page.locator("dialog").waitFor({ state: "detached" });
	return page.evaluate(() => {
		const { localName, textContent } = document.activeElement;
		return localName === "button" ? textContent : localName;
	});
}

test("closing a dialog returns the focus to its button, even if a refresh has replaced the button", async (t) => {
	const server = await serve(t);
	await runTask(server, "report", job, "fail");
	const page = await open(t, server.url + "/#/task/report", { clock: Date.now() });
	await page.getByRole("button", { name: "Run now…" }).press("Enter");
	await server.request("POST", "/v1/tasks/report/pause", {});
	await nextRefresh(page);
	await page.getByText("paused", { exact: true }).waitFor();
	await page.keyboard.press("Escape");
	assert.equal(await focusAfterDialog(page), "Run now…");

	await page.getByRole("button", { name: "Resume…" }).press("Enter");
	await page.getByRole("button", { name: "Resume", exact: true }).press("Enter");
	await nextRefresh(page);
	await page.getByText("paused", { exact: true }).waitFor({ state: "detached" });
	await page.getByRole("button", { name: "Close" }).press("Enter");
	assert.equal(await focusAfterDialog(page), "Pause…");
});

test("closing a dialog whose button is gone moves the focus to the page's content", async (t) => {
	const server = await serve(t);
	await server.acquire("db", { ttl: 600 });
	const page = await open(t, server.url + "/#/lock/db", { clock: Date.now() });
	await page.getByText("Held", { exact: true }).waitFor();
	await page.getByRole("button", { name: "Force-release…" }).press("Enter");
	await page.getByLabel("Reason").press("Enter");
	await nextRefresh(page);
	await page.getByText("Free", { exact: true }).waitFor();
	await page.getByRole("button", { name: "Close" }).press("Enter");
	assert.equal(await focusAfterDialog(page), "main");
});

test("the Back button closes a dialog without acting", async (t) => {
	const server = await serve(t);
	await server.acquire("db", { ttl: 600 });
	const page = await open(t, server.url);
	await page.getByRole("link", { name: "db", exact: true }).click();
	await page.getByText("Held", { exact: true }).waitFor();
	await page.getByRole("button", { name: "Force-release…" }).click();
	await page.goBack();
	await page.locator("table[aria-label=Locks]").waitFor();
	assert.equal(await page.locator("dialog[open]").count(), 0, "the dialog covers another page");
	assert.equal(await focusAfterDialog(page), "main");
	assert.equal((await server.request("GET", "/v1/locks/db")).held, true);
});

test("the sign-in dialog stays open across pages, because each of them needs it", async (t) => {
	const server = await serve(t, "--api-key", "correct-horse-battery-staple");
	const page = await open(t, server.url, { expectedErrors: /401/ });
	const key = page.getByRole("textbox", { name: "API key or access token" });
	await key.fill("correct-horse-battery-staple");
	await page.evaluate(() => { location.hash = "#/tasks"; });
	await page.getByText("Tasks and schedules").waitFor();
	await key.press("Enter");
	await page.getByText("There are no tasks.").waitFor();
});
