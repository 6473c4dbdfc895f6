// Tests the large fencing tokens of a restored server, from the response to the fence table.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { it } from "node:test";
import { promisify } from "node:util";

import initSqlJs from "sql.js";

import { type Client, fenceSchema, type Query, StaleTokenError, takeFence } from "../src/node.js";
import { binary, needsServer, Server } from "./server.js";

/** Returns a server that was restored from a backup, with the last epoch of fencing tokens. */
async function restoredServer(): Promise<Server> {
	const run = promisify(execFile);
	const lost = await new Server([]).start().ready();
	const backup = `${lost.dataDir}.backup`;
	await run(binary, ["backup", backup, "--server", lost.url]);

	const restored = new Server([]);
	await run(binary, ["restore", backup, "--data-dir", restored.dataDir, "--token-epoch", "8191"]);
	return restored.start().ready();
}

/** Returns a new database with a fence table. */
async function fencedDatabase(): Promise<Query> {
	const db = new (await initSqlJs()).Database();
	db.exec(fenceSchema("sqlite"));
	return (sql, parameters) => {
		const [result] = db.exec(sql, parameters as (string | number)[]);
		return (result?.values ?? []).map(([token]) => ({ token }));
	};
}

/** Acquires and releases a lock, and returns its fencing token. */
async function nextToken(client: Client): Promise<number> {
	await using lease = await client.lock("reports");
	return lease.token;
}

it("a fence tells neighbouring fencing tokens apart after a restore", needsServer, async () => {
	const client = (await restoredServer()).client();
	const query = await fencedDatabase();

	const older = await nextToken(client);
	const newer = await nextToken(client);
	await takeFence("sqlite", query, "reports", newer);

	assert.ok(older > 8191 * 2 ** 40 + 1, `the fencing token ${String(older)} is at the start of its epoch`);
	assert.equal(newer - older, 1);
	await assert.rejects(takeFence("sqlite", query, "reports", older), (error) => error instanceof StaleTokenError && error.newest === newer);
});
