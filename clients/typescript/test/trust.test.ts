// Tests which servers receive the environment's credentials, and the cluster ID check.
import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, it } from "node:test";

import { credentialsFor } from "../src/node/environment.js";
import { Client, RefusedError } from "../src/node.js";
import { needsServer, Server } from "./server.js";

const NOTHING = { apiKey: false, ca: false };

describe("credentials from the environment", () => {
	const key = (servers: string | undefined, env: NodeJS.ProcessEnv) => credentialsFor(servers, NOTHING, env).apiKey();

	it("apply only to the servers in DOUBLEDUTCH_SERVER", () => {
		const env = { DOUBLEDUTCH_SERVER: "http://a:1,http://b:1", DOUBLEDUTCH_API_KEY: "secret" };
		assert.equal(key(undefined, env), "secret");
		assert.equal(key("http://b:1/", env), "secret");
		assert.equal(key("http://c:1", env), "");
		const loopback = { ...env, DOUBLEDUTCH_SERVER: "http://127.0.0.1:1" };
		assert.deepEqual(["http://localhost:1", "http://[::1]:1", "http://localhost:2", "http://localhost.example:1"].map((server) => key(server, loopback)), ["secret", "secret", "", ""]);
		assert.equal(key("http://a:1,http://c:1", env), "");
		assert.equal(key("http://c:1", { DOUBLEDUTCH_API_KEY: "secret" }), "secret", "DOUBLEDUTCH_SERVER is unset");
		assert.equal(key("http://c:1", { ...env, DOUBLEDUTCH_SERVER_FROM_RUN: "1" }), "secret", "DOUBLEDUTCH_SERVER was set by run");
	});

	it("may be invalid if the application names its own server", () => {
		const env = { DOUBLEDUTCH_API_KEY_FILE: "/nowhere", DOUBLEDUTCH_CA_CERT: "/nowhere" };
		assert.equal(key("https://c:1", env), "");
		assert.equal(key("https://c:1", { ...env, DOUBLEDUTCH_SERVER: "https://a:1" }), "");
		assert.throws(() => key(undefined, env), RefusedError);
		assert.throws(() => key("https://a:1", { ...env, DOUBLEDUTCH_SERVER: "https://a:1" }), RefusedError);
	});

	it("cannot name both an API key and its file, unless an option overrides them", () => {
		const env = { DOUBLEDUTCH_API_KEY: "secret", DOUBLEDUTCH_API_KEY_FILE: "/nowhere" };
		assert.throws(() => key(undefined, env), { code: "invalid_field", message: /DOUBLEDUTCH_API_KEY and DOUBLEDUTCH_API_KEY_FILE are both set/ });
		assert.equal(credentialsFor(undefined, { apiKey: true, ca: false }, env).apiKey(), "");
	});

	it("are overridden by options", () => {
		const dir = mkdtempSync(join(tmpdir(), "doubledutch-secrets"));
		writeFileSync(join(dir, "ca.pem"), "no certificate");
		const env = { DOUBLEDUTCH_API_KEY: "secret", DOUBLEDUTCH_CA_CERT: join(dir, "ca.pem"), DOUBLEDUTCH_SERVER: "https://a:1" };
		assert.equal(credentialsFor(undefined, { apiKey: true, ca: true }, env).apiKey(), "");
		rmSync(dir, { recursive: true });
	});
});

describe("with real servers", needsServer, () => {
	it("servers of different clusters are rejected", async () => {
		const [one, other] = await Promise.all([new Server().start().ready(), new Server().start().ready()]);
		const dd = new Client([one.url, other.url]);
		await assert.rejects(dd.tryLock("x"), /belong to different clusters/);
		await assert.rejects(dd.session(), /belong to different clusters/);
		await assert.rejects(dd.once("x", () => assert.fail("the function ran")), /belong to different clusters/);
		await dd.close();
		// The rejected grants were released.
		for (const server of [one, other]) await (await server.client().lock("x", { wait: "10s" })).release();
		const same = new Client([one.url, `${one.url}/`]);
		await (await same.lock("x")).release();
	});

	it("a new cron task waits for its next scheduled time", async () => {
		const dd = (await new Server().start().ready()).client();
		const monthHalfAYearAgo = ((new Date().getUTCMonth() + 6) % 12) + 1;
		const yearly = { cron: `0 0 1 ${String(monthHalfAYearAgo)} *` };
		for (const who of ["the caller that skips the run", "a later caller"]) {
			const { isLeftOut, mine, result } = await dd.once("report", () => assert.fail("the function ran"), yearly);
			assert.deepEqual([isLeftOut, mine, result], [true, false, undefined], who);
		}
		assert.equal((await dd.once("late", () => 1, { ...yearly, startWithin: "400d" })).mine, true);
	});
});
