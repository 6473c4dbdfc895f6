// Tests that the page of an owner is exact and complete.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { apiKey, closeBrowser, idle, open, serve, signIn } from "./harness.js";
import { waitForQueue } from "./incident.js";

after(closeBrowser);

const column = (page, label) => page.locator(`[data-label="${label}"]`).allInnerTexts();

test("an owner's page has its tasks, and every lease and wait on a crowded lock", async (t) => {
	const server = await serve(t), ada = { owner: "ada", ttl: 600 };
	await server.request("POST", "/v1/tasks/report", ada);
	for (let i = 1; i <= 12; i++) await server.acquire("gpu", { owner: i === 1 || i === 12 ? "ada" : "bob", ttl: 600, slots: 12 });
	for (let i = 1; i <= 12; i++) {
		void server.acquire("gpu", { owner: i === 12 ? "ada" : "bob", slots: 12, wait: 600 }).catch(() => {});
		await waitForQueue(server, "gpu", i);
	}
	await server.acquire("docs", { owner: "bob", ttl: 600, mode: "shared" });
	const { token } = await server.acquire("docs", { ...ada, mode: "shared" });
	await server.request("DELETE", `/v1/locks/docs/holders?reason=hung&only_token=${token}`);
	const { id: session } = await server.request("POST", "/v1/sessions", ada);
	for (let i = 0; i < 2; i++) await server.acquire("reentrant", { session });

	const page = await open(t, server.url + "/#/owner/ada");
	await page.getByRole("table", { name: "Locks" }).waitFor();
	assert.deepEqual(await column(page, "Name"), ["report", "docs", "gpu", "gpu", "gpu", "reentrant"]);
	assert.deepEqual(await column(page, "State"), ["running", "stopping", "held", "held", "awaited", "held"]);
	assert.deepEqual(await column(page, "Mode"), ["task", "shared", "permit 1", "permit 12", "1 permit", "exclusive"]);
	assert.equal((await column(page, "Waiters"))[4], "position 12 of 12");

	await page.getByRole("link", { name: "report" }).click();
	await page.getByRole("button", { name: "Stop attempt…" }).waitFor();
});

test("an owner's page is complete beside owners with longer names, which have pages", async (t) => {
	const server = await serve(t);
	await server.acquire("a", { owner: "web-1", ttl: 600 });
	for (const batch of ["b", "c"]) {
		await server.request("POST", "/v1/locks", { names: Array.from({ length: 50 }, (_, i) => `${batch}-${10 + i}`), owner: "web-10", ttl: 600 });
	}

	const page = await open(t, server.url + "/#/owner/web-1", { clock: Date.now() });
	const buttons = () => page.locator("main button").allInnerTexts();
	await page.getByRole("table", { name: "Locks" }).waitFor();
	assert.deepEqual([await column(page, "Name"), await buttons()], [["a"], []]);

	await page.goto(server.url + "/#/owner/web-10");
	await page.getByRole("button", { name: "Next page" }).click();
	await page.reload();
	await page.getByRole("link", { name: "c-59" }).waitFor();
	assert.deepEqual(await buttons(), ["Back"]);
});

test("with an access token, an owner's link in a wait chain leads to its locks", async (t) => {
	const server = await serve(t, "--api-key", apiKey);
	const { secret } = await server.request("POST", "/v1/tokens/ci2", { rights: ["read:web/*", "lock:web/*"] });
	const post = (path, body) => server.request("POST", path, body, { Authorization: "Bearer " + secret });
	await post("/v1/locks/web%2Fb", { owner: "v-two", ttl: 600 });
	await server.acquire("web/namesake", { owner: "v-two", ttl: 600 });
	const { id: session } = await post("/v1/sessions", { owner: "v-one", ttl: 600 });
	await post("/v1/locks/web%2Fa", { session });
	void post("/v1/locks/web%2Fb", { session, wait: 600 }).catch(() => {});
	await waitForQueue(server, "web%2Fb", 1);

	const page = await open(t, server.url + "/#/lock/web/a", { clock: Date.now(), expectedErrors: /401/ });
	await signIn(page, secret);
	await page.locator(".chain").getByRole("link", { name: "v-two (ci2)" }).click();
	await page.getByRole("heading", { name: "Locks of v-two (ci2)" }).waitFor();
	await idle(page);
	assert.deepEqual(await column(page, "Name"), ["web/b"]);
});
