// Tests what the page shows and sends when the user has no credential, or loses it.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { apiKey, assertAccessible, closeBrowser, idle, nextRefresh, open, serve, signIn, status } from "./harness.js";

after(closeBrowser);

/** Signs in with an access token on the page of a held lock, calls prepare, and then revokes the access token. */
async function openWithRevokedToken(t, prepare) {
	const server = await serve(t, "--api-key", apiKey);
	await server.acquire("db", { owner: "writer", ttl: 600 });
	const { secret } = await server.request("POST", "/v1/tokens/on-call", { rights: ["read:*", "break:*"] });
	const page = await open(t, server.url + "/#/lock/db", { clock: Date.now(), expectedErrors: /40[13]/ });
	await signIn(page, secret);
	await page.getByText("Signed in as on-call").waitFor();
	await idle(page);
	await prepare?.(page);
	await idle(page);

	assert.equal((await server.request("DELETE", "/v1/tokens/on-call")).http, 200);
	return { server, page };
}

const openForceRelease = (page) => page.getByRole("button", { name: "Force-release…" }).click();

test("closing the sign-in dialog leaves a page that offers to sign in", async (t) => {
	const server = await serve(t, "--api-key", apiKey);
	const page = await open(t, server.url, { expectedErrors: /401/, bypassCSP: true });
	await page.getByRole("dialog").waitFor();
	await page.keyboard.press("Escape");
	await page.keyboard.press("Escape"); // a page cannot prevent the second one
	await page.locator("dialog").waitFor({ state: "detached" });
	assert.match(await page.locator("main").innerText(), /^Signed out/);
	assert.equal(await status(page), "signed out");
	await assertAccessible(page);

	await page.getByRole("button", { name: "Sign in…" }).click();
	await signIn(page, apiKey);
	await page.getByText("No problems found.").waitFor();
});

test("a revoked access token signs the user out, and is forgotten", async (t) => {
	const { page } = await openWithRevokedToken(t);
	await nextRefresh(page);

	assert.equal(await page.getByRole("dialog").getByRole("status").innerText(), "Your credential no longer works.");
	assert.equal(await status(page), "signed out");
	assert.doesNotMatch(await page.locator("body").textContent(), /writer|on-call/);
	assert.equal(await page.evaluate("sessionStorage.length"), 0);
});

test("a write that was rejected is not repeated under the next credential", async (t) => {
	const { server, page } = await openWithRevokedToken(t, openForceRelease);
	const writes = [];
	page.on("request", (request) => {
		if (request.method() !== "GET") writes.push(request.url());
	});
	await page.getByLabel("Reason").press("Enter");
	await idle(page);
	const textAfterRejection = await page.locator("body").textContent();

	// The sign-in dialog opens when the user has closed the outcome.
	await page.keyboard.press("Escape");
	const { secret } = await server.request("POST", "/v1/tokens/web", { rights: ["read:web/*"] });
	await signIn(page, secret);
	await page.getByText("Signed in as web").waitFor();
	await idle(page);

	assert.equal(writes.length, 1);
	assert.match(textAfterRejection, /Nothing was changed, because your credential no longer works\./);
	assert.doesNotMatch(textAfterRejection, /writer/);
	assert.doesNotMatch(await page.locator("body").textContent(), /writer/);
});

test("signing out closes a dialog that the user has not confirmed", async (t) => {
	const { page } = await openWithRevokedToken(t, openForceRelease);
	await nextRefresh(page);
	assert.deepEqual(await page.locator("dialog[open] h2").allInnerTexts(), ["Sign in"]);
});

test("signing out does not hide the outcome of an action", async (t) => {
	const server = await serve(t, "--api-key", apiKey);
	await server.acquire("db", { ttl: 600 });
	const { secret } = await server.request("POST", "/v1/tokens/on-call", { rights: ["read:*", "break:*"] });
	const page = await open(t, server.url + "/#/lock/db", { clock: Date.now(), expectedErrors: /401/ });
	await signIn(page, secret);
	await page.getByRole("button", { name: "Force-release…" }).click();
	await page.getByLabel("Reason").press("Enter");
	await idle(page);

	await server.request("DELETE", "/v1/tokens/on-call");
	await nextRefresh(page);
	assert.equal(await status(page), "signed out");
	assert.match(await page.getByRole("dialog").innerText(), /1 lease is stopping/);
});

test("a page is emptied while the user lacks the permission to read it", async (t) => {
	const server = await serve(t, "--api-key", apiKey);
	const { token } = await server.acquire("db", { owner: "writer", ttl: 600 });
	await server.request("POST", "/v1/tasks/db", { owner: "writer", ttl: 600 });
	const { secret } = await server.request("POST", "/v1/tokens/on-call", { rights: ["read:*"] });
	const allow = async (right) => assert.equal((await server.request("POST", "/v1/tokens/on-call/change", { rights: [right] })).http, 200);

	for (const view of ["lock/db?at=" + new Date().toISOString(), "task/db"]) {
		const page = await open(t, `${server.url}/#/${view}`, { clock: Date.now(), expectedErrors: /40[13]/ });
		await signIn(page, secret);
		await page.getByRole("link", { name: "writer" }).first().waitFor();

		await allow("read:web/*");
		await nextRefresh(page);
		assert.equal(await status(page), "request rejected", view);
		assert.doesNotMatch(await page.locator("body").textContent(), new RegExp(`writer|${token}|data on this page`), view);

		await allow("read:*");
		await nextRefresh(page);
		assert.match(await page.locator("main").innerText(), /writer/, view);
	}
});

test("signing out removes the lock's name from the address", async (t) => {
	const server = await serve(t, "--api-key", apiKey);
	const page = await open(t, server.url + "/#/lock/payroll", { expectedErrors: /401/ });
	await signIn(page, apiKey);
	await page.getByRole("button", { name: "Sign out" }).click();
	await page.getByRole("heading", { name: "Sign in" }).waitFor();
	assert.equal(page.url(), server.url + "/#/");
});
