// Tests the console over TLS, behind a proxy, and with each kind of credential.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { apiKey, closeBrowser, cluster, open, serve, signIn, status } from "../harness.js";
import { leaderOf } from "../incident.js";
import { checkQuorumLoss } from "../quorum.js";
import { createCertificate, startIssuer, startProxy } from "./services.js";

after(closeBrowser);

const rights = ["read:*", "break:*"];

/** A proxy must not decode the slash. */
const lockName = "web/deploy";

/** Finds a lock on the front page, and force-releases it. That takes both reads and a write. */
async function findAndForceRelease(server, page) {
	await server.acquire(lockName, { owner: "writer", ttl: 600 });
	await page.getByRole("link", { name: lockName }).click();
	await page.getByRole("table", { name: "Holders" }).getByText("writer").waitFor();
	assert.equal(await status(page), "live");

	await page.getByRole("button", { name: "Force-release…" }).click();
	await page.getByRole("checkbox", { name: "Now" }).check();
	await page.getByLabel("Reason").press("Enter");
	await page.getByText("1 lease has ended.").waitFor();
	await page.getByRole("button", { name: "Close" }).click();
	assert.equal((await server.request("GET", "/v1/locks/" + encodeURIComponent(lockName))).held, false);
}

/** Starts a server with TLS and the API key. */
async function serveTLS(t, ...flags) {
	const { certPath, keyPath, ca } = await createCertificate(t, "server");
	const server = await serve(t, "--api-key", apiKey, "--tls-cert", certPath, "--tls-key", keyPath, ...flags);
	return Object.assign(server, { ca });
}

/** Returns the browser options that present a certificate to a server. */
function presenting({ certPath, keyPath }, server) {
	return { clientCertificates: [{ origin: server.url, certPath, keyPath }] };
}

test("the console works over TLS", async (t) => {
	const server = await serveTLS(t);
	const page = await open(t, server.url, { expectedErrors: /401/ });
	await signIn(page, apiKey);
	await findAndForceRelease(server, page);
	assert.equal(await page.evaluate("location.protocol"), "https:");
});

test("the console works with an OIDC token, and says when that has expired", async (t) => {
	const issuer = await startIssuer(t);
	const server = await serveTLS(t, "--issuer-ca", issuer.caPath);
	await server.request("POST", "/v1/tokens/staff", { rights, issuer: issuer.url, claims: { sub: "ann" } });
	const page = await open(t, server.url, { expectedErrors: /401/ });

	await page.getByRole("textbox").fill(issuer.sign({ sub: "ann", exp: Math.floor(Date.now() / 1000) - 3600 }));
	await page.keyboard.press("Enter");
	await page.getByRole("dialog").getByText(/OIDC token.* expired/).waitFor();

	await signIn(page, issuer.sign({ sub: "ann" }));
	await page.getByText("Signed in as staff").waitFor();
	await findAndForceRelease(server, page);

	await server.request("DELETE", "/v1/tokens/staff");
	await page.getByRole("dialog").getByText("Your credential no longer works.").waitFor();
});

test("the console works with a client certificate, until its access token is revoked", async (t) => {
	const certificate = await createCertificate(t, "ann");
	const server = await serveTLS(t, "--tls-client-ca", certificate.caPath);
	await server.request("POST", "/v1/tokens/staff", { rights, certificate: "ann" });
	const page = await open(t, server.url, { ...presenting(certificate, server), expectedErrors: /401/ });

	await page.getByText("Signed in as staff").waitFor();
	assert.equal(await page.getByRole("button", { name: "Sign out" }).count(), 0, "there is no secret to forget");
	await findAndForceRelease(server, page);

	await server.request("DELETE", "/v1/tokens/staff");
	await page.getByRole("dialog").getByText("Your credential no longer works.").waitFor();
	assert.doesNotMatch(await page.locator("body").textContent(), /writer|Signed in as/);
});

test("the console works under a proxy's path prefix", async (t) => {
	const server = await serve(t, "--api-key", apiKey);
	const proxy = await startProxy(t, server, "/locks");
	const page = await open(t, proxy.url + "/locks/", { expectedErrors: /401/ });
	await signIn(page, apiKey);
	await findAndForceRelease(server, page);

	for (const [view, text] of [["Elections", "no elections"], ["Tasks", "no tasks"], ["Cluster", "is the leader"]]) {
		await page.getByRole("link", { name: view }).click();
		await page.getByText(text).waitFor();
	}
	assert.deepEqual(proxy.pathsOutsidePrefix, []);
});

test("every view reports a lost quorum, without authentication", async (t) => {
	const nodes = await cluster(t);
	await leaderOf(nodes);
	await checkQuorumLoss(t, nodes, { "no credential": {} });
});

// A node without a quorum serves no reads to these callers, because it cannot see revocations.
test("every view reports a lost quorum, with an access token, an OIDC token and a client certificate", async (t) => {
	const issuer = await startIssuer(t);
	const certificate = await createCertificate(t, "ann");
	const nodes = await cluster(t, "--api-key", apiKey, "--issuer-ca", issuer.caPath, "--tls-client-ca", certificate.caPath);
	await leaderOf(nodes);
	const { secret } = await nodes[0].request("POST", "/v1/tokens/secret", { rights });
	await nodes[0].request("POST", "/v1/tokens/oidc", { rights, issuer: issuer.url, claims: { sub: "ann" } });
	await nodes[0].request("POST", "/v1/tokens/certificate", { rights, certificate: "ann" });

	await checkQuorumLoss(t, nodes, {
		"an access token": { secret },
		"an OIDC token": { secret: issuer.sign({ sub: "ann" }) },
		"a client certificate": presenting(certificate, nodes[0]),
	});
});
