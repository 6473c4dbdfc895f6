// Tests that the console never shows old data as live.
import assert from "node:assert/strict";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { addCleanup, apiKey, closeBrowser, cluster, idle, nextRefresh, open, serve, Server, signIn, status } from "./harness.js";
import { leaderOf, runTask } from "./incident.js";
import { checkQuorumLoss } from "./quorum.js";

after(closeBrowser);

/** Responds to a request of the page as a node without a quorum does. */
function unavailable(route) {
	const detail = "This node cannot commit writes right now. Nothing was changed.";
	return route.fulfill({ status: 503, json: { code: "unavailable", detail } });
}

// setups/ repeats this with the other kinds of credential.
test("every view reports a lost quorum, with the API key", async (t) => {
	const nodes = await cluster(t, "--api-key", apiKey);
	await leaderOf(nodes);
	await checkQuorumLoss(t, nodes, { "the API key": { secret: apiKey } });
});

test("the banner has the age that the server reports for a stale read", async (t) => {
	const server = await serve(t);
	const page = await open(t, server.url + "/#/elections", { clock: Date.now(), expectedErrors: /503/ });
	await idle(page);
	await page.route("**/v1/locks?*", unavailable);

	for (const [age, text] of [
		[250, /The data on this page is 4m10s old\.$/],
		[9223372036.855, /The age of the data on this page is unknown\.$/], // a node that has never caught up
	]) {
		await page.route("**/v1/locks?*consistency=stale", (route) => route.fulfill({ json: { locks: [], age } }));
		await nextRefresh(page);
		assert.equal(await status(page), "no quorum");
		assert.match(await page.getByRole("alert").innerText(), text);
	}
});

test("the Cluster page says how old its rows are when its node is down", async (t) => {
	const server = await serve(t);
	const page = await open(t, server.url + "/#/cluster", { clock: Date.now(), expectedErrors: /ERR_/ });
	await idle(page);
	await server.stop("SIGKILL");
	await nextRefresh(page);
	assert.match(await page.getByRole("alert").innerText(), /^Cannot reach the server\..* is 2s old\.$/);
});

test("a failed read is not described as a failed write", async (t) => {
	const server = await serve(t);
	const page = await open(t, server.url + "/#/tasks", { clock: Date.now(), expectedErrors: /429|503/ });
	await idle(page);
	const detail = "The server is overloaded. Nothing was changed.";
	const overloaded = (route) => route.fulfill({ status: 429, json: { code: "overloaded", detail } });

	for (const [respond, cause] of [[unavailable, /no quorum/], [overloaded, /overloaded/]]) {
		await page.route("**/v1/tasks?*", respond);
		await nextRefresh(page);
		const banner = await page.getByRole("alert").innerText();
		assert.doesNotMatch(banner, /Nothing was changed/);
		assert.match(banner, cause);
	}
});

test("the page of a task that was forgotten says that there is no such task", async (t) => {
	const server = await serve(t);
	await runTask(server, "report", { every: 86400 }, "complete");
	const page = await open(t, server.url + "/#/task/report", { clock: Date.now(), expectedErrors: /404/ });
	await page.getByRole("table", { name: "Runs" }).waitFor();

	assert.equal((await server.request("DELETE", "/v1/tasks/report")).http, 200);
	await nextRefresh(page);
	assert.match(await page.locator("main").innerText(), /^report\s+No such task\. The server has no record of it\.$/);
	assert.equal(await status(page), "live");
});

// The node cannot tell whether its peers are down, or are serving without it.
test("a node that cannot reach its peers speaks only for itself", async (t) => {
	const nodes = await cluster(t);
	await leaderOf(nodes);
	await Promise.all(nodes.slice(1).map((node) => node.stop("SIGKILL")));
	const page = await open(t, nodes[0].url + "/#/cluster", { expectedErrors: /503/ });

	const summary = page.locator("main p.bad", { hasText: /too few/i });
	assert.equal(await summary.innerText(), "This node knows of no leader, so it grants no locks. " +
		"The nodes that it cannot reach may still be serving. This node reaches too few working nodes for a quorum.");
	assert.deepEqual(await page.locator('[data-label="Replication lag"]').allInnerTexts(), ["–", "–", "–"]);

	await page.getByRole("link", { name: "Locks", exact: true }).click();
	assert.match(await page.getByRole("row", { name: "Node unreachable n2" }).innerText(), /n1 reaches too few nodes for a quorum/);
});

test("the time for which a lock was held includes an outage", async (t) => {
	const dir = await mkdtemp(join(tmpdir(), "console-"));
	addCleanup(t, () => rm(dir, { recursive: true }));
	const server = new Server("--data-dir", dir);
	addCleanup(t, () => server.stop("SIGKILL"));
	await server.start();
	const { key } = await server.acquire("db", { ttl: 600 });
	const granted = Date.now();
	await server.stop();
	await sleep(4000);
	await server.start();

	const page = await open(t, server.url, { clock: Date.now() });
	for (const [view, table] of [["", "Locks"], ["lock/db", "Holders"], ["lock/db", "Past leases"]]) {
		const least = (Date.now() - granted) / 1000 - 2; // the page rounds the server's clock and the result down
		if (table === "Past leases") await server.release("db", key);
		await page.goto(`${server.url}/#/${view}`);
		await nextRefresh(page);

		const shown = await page.getByRole("table", { name: table }).locator('[data-label="Held for"]').innerText();
		const [, minutes = 0, seconds] = /^(?:(\d+)m)?([\d.]+)s$/.exec(shown);
		assert.ok(60 * minutes + Number(seconds) >= least, `${table} shows ${shown}, want at least ${least}s`);
	}
});

test("a page that was loaded without a quorum learns the access token's name later", async (t) => {
	const server = await serve(t, "--api-key", apiKey);
	const { secret } = await server.request("POST", "/v1/tokens/on-call", { rights: ["read:*"] });
	const page = await open(t, server.url + "/#/tasks", { clock: Date.now(), expectedErrors: /401|503/ });
	await signIn(page, secret);
	await page.route("**/v1/**", unavailable);
	await page.reload();
	await page.getByText("Signed in", { exact: true }).waitFor();

	await page.unroute("**/v1/**");
	await nextRefresh(page);
	assert.match(await page.locator("#identity").innerText(), /Signed in as on-call/);
});

test("a search that cannot be sent does not keep the old rows", async (t) => {
	const server = await serve(t);
	await server.acquire("db", { ttl: 600 });
	await runTask(server, "report", {}, "complete");

	for (const view of ["", "tasks"]) {
		const page = await open(t, `${server.url}/#/${view}`, { clock: Date.now(), expectedErrors: /ERR_/ });
		await page.locator(".stack").waitFor();
		await page.route("**/v1/**", (route) => route.abort());
		await nextRefresh(page);
		await page.getByLabel("Name starts with").fill("other");
		assert.equal(await page.locator(".stack").count(), 0, "#/" + view);
	}
});
