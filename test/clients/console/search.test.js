// Tests that searches are in the URL, and the links that lead to them.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { closeBrowser, idle, nextRefresh, open, serve, signIn } from "./harness.js";
import { runTask, waitForQueue } from "./incident.js";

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

test("an owner's name links to that owner's locks", async (t) => {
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
		await page.getByLabel("Name contains").waitFor({ state: "detached" });
		await links.nth(n - 1).click();
		await page.getByRole("heading", { name: "Locks of " + odd }).waitFor();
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

/** Opens a list of three pages of locks, in a window that shows less than one. */
async function openLongList(t) {
	const server = await serve(t);
	for (const batch of ["a", "b", "c"]) {
		await server.request("POST", "/v1/locks", { names: Array.from({ length: 50 }, (_, i) => `${batch}-${10 + i}`), ttl: 600 });
	}
	return open(t, server.url + "/#/", { clock: Date.now(), viewport });
}

const viewport = { width: 1100, height: 600 };

test("the next page starts at its first row, for the keyboard too", async (t) => {
	const page = await openLongList(t);
	await page.getByRole("button", { name: "Next page" }).press("Enter");
	const { y } = await page.getByRole("link", { name: "b-10" }).boundingBox();
	assert.ok(y > 0 && y < viewport.height, `the first row is at ${y}px`);
	await page.keyboard.press("Tab");
	assert.equal(await page.evaluate(() => document.activeElement.textContent), "b-10");
});

test("the link of the current list leads to its first page", async (t) => {
	const page = await openLongList(t);
	await page.getByRole("button", { name: "Next page" }).click();
	await page.getByRole("link", { name: "b-10" }).waitFor();
	await page.getByRole("link", { name: "Locks", exact: true }).click();
	await idle(page);
	assert.equal((await listed(page))[0], "a-10");
});

test("going back from a lock returns to its place in the list", async (t) => {
	const page = await openLongList(t);
	await page.getByRole("button", { name: "Next page" }).click();
	const link = page.getByRole("link", { name: "b-45" });
	await link.scrollIntoViewIfNeeded();
	const { y } = await link.boundingBox();
	await link.click();
	await page.getByRole("table", { name: "Holders" }).waitFor();

	await page.goBack();
	await link.waitFor();
	await idle(page);
	assert.equal((await link.boundingBox()).y, y);
	assert.equal(await page.evaluate(() => document.activeElement.textContent), "b-45");
});

test("an owner's page has only its own locks, each marked as held or awaited", async (t) => {
	const server = await serve(t), wait = { ttl: 600, wait: 600 };
	await server.request("POST", "/v1/locks", { names: Array.from({ length: 55 }, (_, i) => "a-" + i), owner: "worker-10", ttl: 600 });
	await server.acquire("mine", { owner: "worker-1", ttl: 600 });
	await server.acquire("theirs", { owner: "worker-10", ttl: 600 });
	void server.acquire("theirs", { owner: "worker-1", ...wait }).catch(() => {});
	await waitForQueue(server, "theirs", 1);
	// A listing has only ten holders of each lock.
	for (let i = 0; i < 10; i++) await server.acquire("crowded", { owner: "reader", mode: "shared", ttl: 600 });
	await server.acquire("crowded", { owner: "worker-1", mode: "shared", ttl: 600 });

	const page = await open(t, server.url + "/#/lock/mine", { clock: Date.now() });
	await page.getByRole("link", { name: "worker-1" }).click();
	await page.getByLabel("Name contains").waitFor();
	await idle(page);
	assert.deepEqual(await listed(page), ["crowded", "mine", "theirs"]);
	assert.deepEqual(await page.locator('[data-label="State"]').allInnerTexts(), ["held", "held", "awaited"]);
	assert.equal(await page.getByRole("heading").innerText(), "Locks of worker-1");
});

test("a lookup of a future holder says that the time is in the future", async (t) => {
	const server = await serve(t);
	await server.acquire("db", { owner: "ada", ttl: 600 });
	// The server answers for a time that is less than a minute ahead.
	for (const ahead of [55_000, 86400_000]) {
		const at = new Date(Date.now() + ahead).toISOString();
		const page = await open(t, `${server.url}/#/lock/db?at=${at}`, { clock: Date.now(), expectedErrors: /400/ });
		await idle(page);
		assert.match(await page.locator("main [role=status]").innerText(), /\d\d:\d\d:\d\d is in the future\.$/);
	}
});

test("an owner's search survives Back and a reload", async (t) => {
	const server = await serve(t), owner = "deploy host 7";
	for (const name of ["o1", "o2"]) await server.acquire(name, { owner, ttl: 600 });
	const page = await open(t, server.url + "/#/owner/" + encodeURIComponent(owner), { clock: Date.now() });
	await page.getByLabel("Name contains").fill("o1");
	await page.getByRole("link", { name: "o1" }).click();
	await page.getByRole("table", { name: "Holders" }).waitFor();

	for (const leave of ["goBack", "reload"]) {
		await page[leave]();
		assert.equal(await page.getByLabel("Name contains").inputValue(), "o1", leave);
		await idle(page);
		assert.equal(await page.getByRole("heading").innerText(), "Locks of " + owner, leave);
		assert.deepEqual(await listed(page), ["o1"], leave);
	}
});

test("a full last page offers no next one", async (t) => {
	const server = await serve(t);
	const create = (kind, i) => server.request("POST", `/v1/${kind}/job-${i}`, { owner: "ada", ttl: 600 });
	for (const [kind, view] of [["locks", ""], ["tasks", "tasks"]]) {
		for (let i = 0; i < 50; i++) await create(kind, i);
		const page = await open(t, `${server.url}/#/${view}`, { clock: Date.now() });
		const next = page.getByRole("button", { name: "Next page" });
		await page.getByRole("link", { name: "job-49" }).waitFor();
		assert.equal(await next.count(), 0, kind);

		await create(kind, 50);
		await nextRefresh(page);
		assert.equal(await next.count(), 1, kind);
	}
});

test("going back restores what was expanded", async (t) => {
	const server = await serve(t);
	await server.acquire("db", { ttl: 600 });
	for (let i = 0; i < 52; i++) void server.acquire("db", { owner: "waiter", wait: 600 }).catch(() => {});
	await waitForQueue(server, "db", 52);
	await runTask(server, "failed", { max_attempts: 1 }, "fail");
	const report = await server.request("GET", "/v1/findings");
	const failure = report.findings.find((row) => row.subject === "task");
	const findings = Array.from({ length: 12 }, (_, i) => ({ ...failure, id: "row-" + i }));

	const page = await open(t, server.url + "/#/lock/db", { clock: Date.now() });
	await page.route("**/v1/findings", (route) => route.fulfill({ json: { ...report, findings } }));
	await page.getByRole("button", { name: "Show all 52 waiters" }).click();
	await page.locator(".timeline").click(); // changes the address
	await page.getByRole("link", { name: "Locks", exact: true }).click();
	await page.getByRole("button", { name: "Show 2 more findings" }).click();
	await page.getByRole("button", { name: "Task failed" }).last().click();
	await page.getByLabel("Name contains").fill("d"); // so does this
	await page.getByRole("link", { name: "failed" }).last().click();
	await page.locator(".facts").waitFor();

	await page.goBack();
	await page.locator(".findings").waitFor();
	assert.deepEqual([await page.locator(".finding").count(), await page.locator(".details").count()], [12, 1]);

	await page.goBack();
	const queue = page.getByRole("table", { name: "Queue" });
	await queue.waitFor();
	assert.equal(await queue.locator("tbody tr").count(), 52);
});
