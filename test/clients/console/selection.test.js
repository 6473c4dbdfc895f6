// Tests that text can be selected and copied while the page refreshes.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { closeBrowser, nextRefresh, open, serve } from "./harness.js";
import { runTask } from "./incident.js";

after(closeBrowser);

const selected = (page) => page.evaluate(() => getSelection().toString());

test("a selection holds its section back for ten seconds, with its clocks stopped", async (t) => {
	const server = await serve(t);
	const join = (owner) => server.acquire("gpu", { owner, slots: 4, ttl: 50 * 60, metadata: "pid of " + owner });
	await join("ada");
	const page = await open(t, server.url + "/#/lock/gpu", { clock: Date.now() });
	const holders = page.getByRole("table", { name: "Holders" });
	await holders.getByText("pid of ada").selectText();
	await nextRefresh(page);
	const before = await holders.innerText();
	await join("bob");
	for (let i = 0; i < 4; i++) await nextRefresh(page);
	await page.getByText("by 2 clients").waitFor(); // another section
	server.process.kill("SIGSTOP"); // the hold must end without another refresh
	await page.clock.runFor(1999);
	assert.equal(await selected(page), "pid of ada");
	assert.equal(await holders.innerText(), before);

	await page.clock.runFor(1);
	const updated = await holders.innerText();
	assert.match(updated, /pid of bob/);
	await page.clock.runFor(2000);
	assert.notEqual(await holders.innerText(), updated, "the clocks have not restarted");

	await holders.selectText();
	const all = await selected(page);
	await page.clock.runFor(1000);
	assert.equal(await selected(page), all, "a clock has changed the selection");
});

test("a finding can be selected with the mouse, and a selection does not delay the user's actions", async (t) => {
	const server = await serve(t);
	await runTask(server, "migrate", { max_attempts: 1 }, "fail", { error: "disk full" });
	const page = await open(t, server.url, { clock: Date.now() });
	const cause = page.locator(".finding div").last();
	await cause.dragTo(cause, { sourcePosition: { x: 1, y: 10 }, targetPosition: { x: (await cause.boundingBox()).width - 1, y: 10 } });
	await nextRefresh(page);
	assert.match(await selected(page), /disk full/);
	await page.getByRole("button", { name: "Task failed" }).click();
	assert.equal(await page.locator(".details").count(), 1);

	await page.locator(".details").selectText();
	await page.getByRole("link", { name: "Tasks" }).click();
	await page.getByRole("table", { name: "Tasks" }).selectText();
	assert.equal(await page.getByRole("heading", { name: "Diagnostics" }).count(), 0);
	await page.getByLabel("Show").selectOption("scheduled");
	await nextRefresh(page);
	assert.equal(await page.getByText("No task matches.").count(), 1);
});

test("a force-release spares a holder that the held-back table does not show", async (t) => {
	const server = await serve(t);
	const join = (owner) => server.acquire("gpu", { owner, slots: 4, ttl: 3600, metadata: "pid of " + owner });
	await join("ada");
	const page = await open(t, server.url + "/#/lock/gpu", { clock: Date.now() });
	await page.getByRole("table", { name: "Holders" }).getByText("pid of ada").selectText();
	await join("bob");
	await nextRefresh(page);
	await page.getByText("by 2 clients").waitFor();
	await page.locator("[data-key=force-release]").click();
	const affected = await page.getByRole("dialog").innerText();
	assert.match(affected, /ada/);
	assert.doesNotMatch(affected, /bob/);

	await page.getByRole("checkbox", { name: "Now" }).check();
	await page.getByRole("dialog").getByRole("button", { name: /^Force-release/ }).click();
	await page.getByText("1 lease has ended.").waitFor();
	const { holders } = await server.request("GET", "/v1/locks/gpu");
	assert.deepEqual(holders.map(({ owner }) => owner), ["bob"]);
});
