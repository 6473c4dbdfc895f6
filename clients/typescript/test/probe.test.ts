// The conformance suite has the probe's other tests. Its driver cannot show a delayed exit.
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { it } from "node:test";

import { TIMEOUT } from "./server.js";

const PROGRAM = `
import { Client } from "./build/src/node.js";
await new Client(process.argv[1], { tryTimeout: "1h", retryTimeout: "1h" }).get("a");
`;

it("an unanswered request for /readyz does not keep the process alive", async (t) => {
	let probed = false;
	const server = createServer((request, response) => {
		if (request.url === "/readyz") probed = true;
		else if (probed) response.end(JSON.stringify({ name: "a", held: false }));
		else response.writeHead(503).end(JSON.stringify({ code: "unavailable" }));
	});
	await once(server.listen(0, "127.0.0.1"), "listening");
	t.after(() => server.close());

	const { port } = server.address() as AddressInfo;
	const argv = ["--input-type=module", "--eval", PROGRAM, `http://127.0.0.1:${String(port)}`];
	const child = spawn(process.execPath, argv, { timeout: TIMEOUT, killSignal: "SIGKILL" });

	assert.deepEqual(await once(child, "exit"), [0, null]);
});

// These are more probes than the listener's backlog holds, so the last ones never connect.
const CONNECTING = `
import { nodePlatform } from "./build/src/node/transport/platform.js";
const platform = nodePlatform(() => ({}));
const request = { method: "GET", url: process.argv[1], headers: {}, onSend() {} };
for (let count = 0; count < 8; count++) {
	platform.sendSeparately(request, new AbortController().signal).catch(() => {});
}
`;

it("a probe that cannot connect does not keep the process alive", async (t) => {
	const server = createServer().listen({ port: 0, host: "127.0.0.1", backlog: 1 });
	await once(server, "listening");
	t.after(() => server.close());

	// The server accepts no connection while spawnSync blocks this process.
	const { port } = server.address() as AddressInfo;
	const argv = ["--input-type=module", "--eval", CONNECTING, `http://127.0.0.1:${String(port)}`];
	const child = spawnSync(process.execPath, argv, { timeout: TIMEOUT, killSignal: "SIGKILL" });

	assert.equal(child.status, 0);
});
