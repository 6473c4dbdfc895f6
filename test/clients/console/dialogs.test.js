// Tests what the dialogs of actions say and send, and what happens when the page changes behind them.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { closeBrowser, idle, nextRefresh, open, serve } from "./harness.js";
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
	await server.request("POST", "/v1/tasks/report/pause", { owner: "console user" });
	await nextRefresh(page);
	await page.getByText("paused", { exact: true }).waitFor();
	await page.keyboard.press("Escape");
	assert.equal(await focusAfterDialog(page), "Run now…");

	await page.getByRole("button", { name: "Resume…" }).press("Enter");
	await page.getByRole("button", { name: "Resume", exact: true }).press("Enter");
	await nextRefresh(page);
	await page.getByText("paused", { exact: true }).waitFor({ state: "detached" });
	await page.getByRole("button", { name: "Close" }).press("Enter");
	assert.equal(await focusAfterDialog(page), "main");
});

test("closing a dialog whose button is gone moves the focus to the page's content", async (t) => {
	const server = await serve(t);
	await server.acquire("db", { ttl: 600 });
	const page = await open(t, server.url + "/#/lock/db", { clock: Date.now() });
	await page.getByText("Held", { exact: true }).waitFor();
	await page.getByRole("button", { name: "Force-release…" }).press("Enter");
	await page.getByRole("checkbox", { name: "Now" }).check();
	await page.getByLabel("Reason").press("Enter");
	await nextRefresh(page);
	await page.getByText("Free", { exact: true }).waitFor();
	await page.getByRole("button", { name: "Close" }).press("Enter");
	assert.equal(await focusAfterDialog(page), "main");
});

test("the focus moves to the list of holders when a force-released holder's row goes", async (t) => {
	const server = await serve(t);
	for (const owner of ["ann", "bob", "cy", "dee"]) await server.acquire("gpu", { owner, ttl: 600, slots: 4 });
	const page = await open(t, server.url + "/#/lock/gpu", { clock: Date.now() });

	for (const [owner, goesBehindDialog] of [["ann", true], ["bob", false]]) {
		await page.getByRole("button", { name: "Force-release " + owner }).press("Enter");
		await page.getByRole("checkbox", { name: "Now" }).check();
		await page.getByLabel("Reason").press("Enter");
		if (goesBehindDialog) await nextRefresh(page);
		await page.getByRole("button", { name: "Close" }).press("Enter");
		await page.locator("dialog").waitFor({ state: "detached" });
		await nextRefresh(page);
		assert.equal(await page.evaluate(() => document.activeElement.ariaLabel), "Current leases", owner);
	}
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
	assert.equal(await focusAfterDialog(page), "a");
	assert.equal((await server.request("GET", "/v1/locks/db")).held, true);
});

test("the sign-in dialog stays open across pages, because each of them needs it", async (t) => {
	const server = await serve(t, "--api-key", "correct-horse-battery-staple");
	const page = await open(t, server.url, { expectedErrors: /401/ });
	const key = page.getByRole("textbox", { name: "API key or access token" });
	await key.fill("correct-horse-battery-staple");
	await page.evaluate(() => { location.hash = "#/tasks"; });
	await page.locator("nav [aria-current]", { hasText: "Tasks" }).waitFor();
	await key.press("Enter");
	await page.getByText("There are no tasks.").waitFor();
});

/** Opens the force-release dialog of the lock "db", whose holder is "writer". */
async function openForceRelease(t, options) {
	const server = await serve(t);
	const { key } = await server.acquire("db", { owner: "writer", ttl: 600 });
	const page = await open(t, server.url + "/#/lock/db", { clock: Date.now(), ...options });
	await idle(page);
	await page.getByRole("button", { name: "Force-release…" }).click();
	return { server, key, page, dialog: page.getByRole("dialog") };
}

/** Confirms a force-release, and returns its request, which has not reached the server yet. */
async function confirmAndIntercept(page) {
	let intercept;
	const intercepted = new Promise((resolve) => { intercept = resolve; });
	await page.route("**/holders?*", intercept);
	await page.getByLabel("Reason").press("Enter");
	return intercepted;
}

test("a request that has been sent cannot be cancelled, and its outcome is shown", async (t) => {
	const { page, dialog } = await openForceRelease(t);
	const route = await confirmAndIntercept(page);
	assert.equal(await dialog.getByRole("button", { name: "Cancel" }).isDisabled(), true);

	for (let i = 0; i < 3; i++) await page.keyboard.press("Escape");
	await page.evaluate(() => { location.hash = "#/tasks"; });
	await page.getByText("There are no tasks.").waitFor();
	await dialog.getByText("The request has been sent.").waitFor();

	await route.continue();
	await dialog.getByText("1 lease is stopping.").waitFor();
	await page.keyboard.press("Escape");
	assert.equal(await focusAfterDialog(page), "main");
});

test("without a response from the server, a dialog says that the outcome is unknown", async (t) => {
	const { page, dialog } = await openForceRelease(t, { expectedErrors: /ERR_FAILED|504/ });
	for (const [failure, fail] of Object.entries({
		"a lost connection": (route) => route.abort(),
		"a proxy's error": (route) => route.fulfill({ status: 504, body: "Gateway Timeout" }),
		"30 seconds of silence": () => page.clock.runFor(30_000),
	})) {
		await fail(await confirmAndIntercept(page));
		await idle(page);
		assert.match(await dialog.getByRole("status").innerText(), /^The outcome is unknown/, failure);
		assert.deepEqual(await dialog.getByRole("button", { disabled: false }).allInnerTexts(), ["Close"], failure);

		await page.keyboard.press("Escape");
		await page.locator("dialog").waitFor({ state: "detached" });
		await page.getByRole("button", { name: "Force-release…" }).click();
	}
});

test("the force-release dialog mentions the other locks of a multi-lock, and the lock delay", async (t) => {
	const server = await serve(t);
	await server.request("POST", "/v1/locks", { names: ["a", "b", "c"], owner: "mover", ttl: 600, lock_delay: 90 });
	await server.acquire("plain", { ttl: 600 });
	const page = await open(t, server.url);
	async function dialogText(name) {
		await page.goto(`${server.url}/#/lock/${name}`);
		await page.getByRole("heading", { name, exact: true }).waitFor();
		await page.getByRole("button", { name: "Force-release…" }).click();
		return page.getByRole("dialog").innerText();
	}

	const text = await dialogText("a");
	assert.match(text, /mover also loses 2 other locks that it acquired in the same request\./);
	assert.match(text, /Afterwards, a lock delay blocks all new holders for 1m30s\./);
	assert.doesNotMatch(await dialogText("plain"), /other lock|delay/);
});

test("a blank name or reason is not sent", async (t) => {
	const { page } = await openForceRelease(t);
	const sent = await page.evaluate("requests.started");
	for (const label of ["Your name", "Reason"]) {
		const field = page.getByLabel(label);
		await field.fill(" \u200b ");
		await field.press("Enter");
		assert.equal(await page.evaluate("requests.started"), sent, label);
		assert.equal(await field.evaluate((input) => input.validationMessage), "This field must not be blank.");
		await field.fill("ann");
	}

	await page.keyboard.press("Enter");
	await page.getByRole("button", { name: "Close" }).waitFor();
});

test("a force-release says in plain words that the holder has changed", async (t) => {
	const { server, key, page, dialog } = await openForceRelease(t, { expectedErrors: /404/ });
	await server.release("db", key);
	await server.acquire("db", { owner: "successor", ttl: 600 });
	await page.getByLabel("Reason").press("Enter");
	await idle(page);
	assert.match(await dialog.getByRole("status").innerText(), /^Nothing was changed, because this holder has already released or lost the lock\./);
});

test("a handover needs a waiter, and the holder's lock key", async (t) => {
	const server = await serve(t);
	const { key } = await server.acquire("db", { owner: "writer", ttl: 600 });
	const page = await open(t, server.url + "/#/lock/db", { expectedErrors: /40\d/ });
	await page.getByRole("button", { name: "Ask to release…" }).waitFor();
	assert.equal(await page.getByRole("button", { name: "Hand over…" }).count(), 0);

	const waiting = server.acquire("db", { owner: "next", ttl: 600, wait: 600 });
	await page.getByRole("button", { name: "Hand over…" }).click();
	const field = page.getByLabel("The current holder's lock key");
	await field.fill("x".repeat(key.length));
	await field.press("Enter");
	await page.getByText("Nothing was changed, because this is not the holder's lock key.").waitFor();

	await field.fill(key);
	await field.press("Enter");
	await page.getByText("next now holds the lock.").waitFor();
	assert.equal((await waiting).http, 200);
});
