// Tests that searches are in the URL, and the links that lead to them.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { closeBrowser, idle, nextRefresh, open, serve, signIn } from "./harness.js";
import { runTask } from "./incident.js";

after(closeBrowser);

const odd = "a+b &c=d?e#f/100% <é>";

const listed = (page) => page.locator(".stack td:first-child a").allTextContents();

test("each list's search can be shared, survives Back, and contains no credential", async (t) => {
	const secret = "correct-horse-battery-staple", server = await serve(t, "--api-key", secret);
	for (const name of [odd, "other"]) {
		for (const kind of ["locks", "tasks"]) {
			await server.request("POST", `/v1/${kind}/${encodeURIComponent(name)}`, { owner: name, ttl: 600, ...kind === "tasks" && name === odd && { every: 365 * 86400 } },
				{ Authorization: "Bearer " + secret, "Lock-Election": "true" });
		}
	}
	const page = await open(t, server.url, { clock: Date.now(), expectedErrors: /401/ });
	await signIn(page, secret);
	for (const [view, label, parameter, value] of [
		["", "Name contains", "contains", odd], ["tasks", "Name starts with", "prefix", odd],
		["elections", "Holder or waiter", "owner", odd], ["tasks", "Show", "only", "scheduled"],
	]) {
		await page.goto(`${server.url}/#/${view}`);
		await page.getByRole("link", { name: "other" }).first().waitFor();
		const field = page.getByLabel(label);
		await (label === "Show" ? field.selectOption(value) : field.fill(value));
		assert.equal(await page.evaluate("location.href"), `${server.url}/#/${view}?${new URLSearchParams({ [parameter]: value })}`);
		await page.getByRole("link", { name: odd }).first().click();
		await page.getByRole("heading", { name: odd }).waitFor();
		await page.goBack();
		assert.equal(await field.inputValue(), value);
		await idle(page);
		assert.deepEqual(await listed(page), [odd], label);
	}

	await page.goto(server.url + "/#/tasks?only=unheard-of&limit=1");
	await page.getByRole("link", { name: "other" }).first().waitFor();
	assert.equal(await page.locator("option:checked").innerText(), "All tasks");
});

test("the lookup of a past holder is in the URL", async (t) => {
	const server = await serve(t);
	await server.acquire("a/b?c", { owner: "ada", ttl: 600 });
	const page = await open(t, server.url + "/#/lock/a/b?c", { timezoneId: "Asia/Tokyo" });
	await page.getByRole("cell", { name: "ada" }).waitFor();
	await page.getByLabel("Holder at").fill("2020-01-01T09:00:05");
	await page.getByRole("button", { name: "Look up" }).click();
	assert.equal(await page.evaluate("location.href"), server.url + "/#/lock/a%2Fb%3Fc?at=2020-01-01T00%3A00%3A05.000Z");
	await page.reload();
	await page.getByText("At 01/01/2020, 09:00:05, the lock had no recorded holder.").waitFor();
	await page.getByRole("cell", { name: "ada" }).waitFor();
});

test("an owner's name links to the search for that owner", async (t) => {
	const server = await serve(t);
	await server.release("db", (await server.acquire("db", { owner: odd, ttl: 600 })).key);
	for (const name of ["cache", "db", "mail"]) await server.acquire(name, { owner: odd, ttl: 600 });
	await server.acquire("unnamed", { ttl: 600 });
	await runTask(server, "report", { owner: odd, revision: 1 }, "complete");
	const page = await open(t, server.url, { clock: Date.now() });
	const links = page.getByRole("link", { name: odd });
	await links.nth(1).focus();
	await nextRefresh(page);
	assert.match(await page.locator("tr:focus-within").innerText(), /^db/, "a refresh has moved the focus to another row");
	assert.equal(await page.getByRole("row", { name: "unnamed" }).getByRole("link").count(), 1);

	for (const [view, n] of [["lock/db", 2], ["task/report", 2], ["tasks", 1]]) {
		await page.goto(`${server.url}/#/${view}`);
		await page.getByLabel("Holder or waiter").waitFor({ state: "detached" });
		await links.nth(n - 1).click();
		assert.equal(await page.getByLabel("Holder or waiter").inputValue(), odd);
		await idle(page);
		assert.deepEqual(await listed(page), ["cache", "db", "mail"], view);
	}
});

test("a space around the search does not hide the match", async (t) => {
	const server = await serve(t);
	for (const name of ["billing", "other"]) await server.acquire(name, { ttl: 600 });
	const page = await open(t, server.url, { clock: Date.now() });
	await idle(page);
	await page.getByLabel("Name contains").fill(" billing ");
	await page.clock.runFor(250);
	await idle(page);
	assert.deepEqual(await listed(page), ["billing"]);
});

test("the next page starts at its first row", async (t) => {
	const server = await serve(t);
	for (const batch of ["a", "b"]) {
		await server.request("POST", "/v1/locks", { names: Array.from({ length: 50 }, (_, i) => `${batch}-${10 + i}`), ttl: 600 });
	}
	const viewport = { width: 1000, height: 600 };
	const page = await open(t, server.url, { clock: Date.now(), viewport });
	await page.getByRole("button", { name: "Next page" }).click();
	const { y } = await page.getByRole("link", { name: "b-10" }).boundingBox();
	assert.ok(y > 0 && y < viewport.height, `the first row is at ${y}px`);
});
