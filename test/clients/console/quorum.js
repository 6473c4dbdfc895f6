// Checks that every view reports the loss of the quorum. The tests differ in their credentials.
import assert from "node:assert/strict";
import { idle, nextRefresh, open, signIn, status, timeout } from "./harness.js";

/** Each view, and a text of the data that it shows. */
const views = {
	"": "writer",
	"lock/db": "writer",
	elections: "writer",
	tasks: "cron-1",
	"task/report": "cron-1",
	cluster: "(this node)",
};

/**
 * Opens every view of a cluster's first node with each credential, and stops the other nodes.
 * @param {import("node:test").TestContext} t
 * @param {import("./harness.js").Server[]} nodes
 * @param {Record<string, {secret?: string, clientCertificates?: object[]}>} credentials by name
 */
export async function checkQuorumLoss(t, nodes, credentials) {
	const [server, ...others] = nodes;
	await server.request("POST", "/v1/locks/db", { owner: "writer", ttl: 3000 }, { "Lock-Election": "true" });
	await server.request("POST", "/v1/tasks/report", { owner: "cron-1", ttl: 3000 });

	const cases = [];
	for (const [credential, { secret, ...options }] of Object.entries(credentials)) {
		for (const [view, data] of Object.entries(views)) {
			const expectedErrors = /status of (401|503)/;
			const page = await open(t, `${server.url}/#/${view}`, { ...options, clock: Date.now(), expectedErrors });
			if (secret) await signIn(page, secret);
			await refreshUntilLive(page);
			cases.push({ page, data, name: `#/${view} with ${credential}` });
		}
	}

	await Promise.all(others.map((node) => node.stop("SIGKILL")));
	await waitForQuorumLoss(server);
	for (const { page, data, name } of cases) {
		await nextRefresh(page);
		await assertNoQuorum(page, data, name);
	}

	await others[0].start();
	for (const { page, name } of cases) {
		await refreshUntilLive(page);
		assert.equal(await page.getByRole("alert").count(), 0, name);
	}
}

/** A node that has just started, or a busy machine, can make a refresh fail. */
async function refreshUntilLive(page) {
	await idle(page);
	for (const end = Date.now() + timeout; (await status(page)) !== "live"; ) {
		assert.ok(Date.now() < end, "the page does not become live");
		await nextRefresh(page);
	}
}

/** Waits until a node rejects reads, and has given up waiting for a leader before it does so. */
async function waitForQuorumLoss(server) {
	for (let rejections = 0; rejections < 2; ) {
		if ((await server.request("GET", "/v1/locks")).http === 503) rejections++;
	}
}

async function assertNoQuorum(page, data, name) {
	const banner = page.getByRole("alert");
	assert.equal(await status(page), "no quorum", name);
	const warning = await banner.innerText();
	assert.match(warning, /^This node has no quorum\..* The data on this page is \d\S*s old\.$/, name);
	assert.doesNotMatch(warning, /Nothing was changed/, name);

	// The caption of the findings has their age, which grows like the age in the banner.
	const content = async () => (await page.locator("main").innerText()).replace(/^Checked .*/m, "");
	const shown = await content();
	assert.ok(shown.includes(data), `${name} has lost its data: ${shown}`);
	await page.clock.runFor(1999); // just short of the next refresh
	assert.equal(await content(), shown, `the clocks of ${name} keep running`);
	assert.notEqual(await banner.innerText(), warning, `the data of ${name} does not age`);
}
