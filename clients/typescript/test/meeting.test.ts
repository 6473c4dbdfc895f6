// Tests which servers receive the environment's credentials, and the cluster ID check.
import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, it } from "node:test";

import { secretsFor } from "../src/node/environment.js";
import { Client, RefusedError } from "../src/node.js";
import { needsProgram, Server } from "./server.js";

const NOTHING = { apiKey: false, ca: false };

describe("the secrets of the environment", () => {
	const key = (servers: string | undefined, env: NodeJS.ProcessEnv) => secretsFor(servers, NOTHING, env).apiKey();

	it("are for the servers of the environment", () => {
		const env = { DOUBLEDUTCH_SERVER: "http://a:1,http://b:1", DOUBLEDUTCH_API_KEY: "secret" };
		assert.equal(key(undefined, env), "secret");
		assert.equal(key("http://b:1/", env), "secret");
		assert.equal(key("http://c:1", env), "");
		assert.equal(key("http://a:1,http://c:1", env), "");
		assert.equal(key("http://c:1", { DOUBLEDUTCH_API_KEY: "secret" }), "secret", "it names no server");
		assert.equal(key("http://c:1", { ...env, DOUBLEDUTCH_SERVER_FROM_RUN: "1" }), "secret", "it named none before");
	});

	it("are no error for a program that may not need them", () => {
		const env = { DOUBLEDUTCH_API_KEY_FILE: "/nowhere", DOUBLEDUTCH_CA_CERT: "/nowhere" };
		assert.equal(key("https://c:1", env), "");
		assert.equal(key("https://c:1", { ...env, DOUBLEDUTCH_SERVER: "https://a:1" }), "");
		assert.throws(() => key(undefined, env), RefusedError);
		assert.throws(() => key("https://a:1", { ...env, DOUBLEDUTCH_SERVER: "https://a:1" }), RefusedError);
	});

	it("do not go before what the program says", () => {
		const dir = mkdtempSync(join(tmpdir(), "doubledutch-secrets"));
		writeFileSync(join(dir, "ca.pem"), "no certificate");
		const env = { DOUBLEDUTCH_API_KEY: "secret", DOUBLEDUTCH_CA_CERT: join(dir, "ca.pem"), DOUBLEDUTCH_SERVER: "https://a:1" };
		assert.equal(secretsFor(undefined, { apiKey: true, ca: true }, env).apiKey(), "");
		rmSync(dir, { recursive: true });
	});
});

describe("servers of one list", needsProgram, () => {
	it("that know nothing of each other grant nothing", async () => {
		const [one, other] = await Promise.all([new Server().start().ready(), new Server().start().ready()]);
		const dd = new Client([one.url, other.url]);
		await assert.rejects(dd.tryLock("x"), /do not belong to one cluster/);
		await assert.rejects(dd.session(), /do not belong to one cluster/);
		await assert.rejects(dd.once("x", () => assert.fail("it is done")), /do not belong to one cluster/);
		await dd.close();
		// The rejected grants were released.
		for (const server of [one, other]) await (await server.client().lock("x", { wait: "10s" })).release();
		const same = new Client([one.url, `${one.url}/`]);
		await (await same.lock("x")).release();
	});

	it("do the first run of a cron task at its next time", async () => {
		const dd = (await new Server().start().ready()).client();
		const yearly = { cron: "0 0 1 1 *" }; // long past, unless the year has just started
		for (const who of ["the one that leaves it out", "the next"]) {
			const { isLeftOut, mine, result } = await dd.once("report", () => assert.fail("it is done"), yearly);
			assert.deepEqual([isLeftOut, mine, result], [true, false, undefined], who);
		}
		assert.equal((await dd.once("late", () => 1, { ...yearly, startWithin: "400d" })).mine, true);
	});
});
