// The conformance suite has the probe's other tests. Its driver cannot show a delayed exit.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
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
