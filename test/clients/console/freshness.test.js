// Tests that the console never shows old data as live.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { apiKey, closeBrowser, cluster, idle, nextRefresh, open, serve, status } from "./harness.js";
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
