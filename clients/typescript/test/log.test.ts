// Tests that the application's logger changes no outcome, in virtual time.
import assert from "node:assert/strict";
import { describe, it } from "node:test";

import { LeaseLostError } from "../src/errors.js";
import type { Log } from "../src/log.js";
import { TransportError } from "../src/platform.js";
import { type Network, perfect, problem, scripted, SimClient, SimServer, World } from "./world.js";

const throws = () => assert.fail("the logger is broken");
const rejects = (): unknown => Promise.reject(new Error("the logger is broken"));

// Each misspelled option is reported once per process, so each logger needs its own.
const LOGGERS: [fault: string, log: Partial<Log>, misspelled: object][] = [
	["throws", { debug: throws, warn: throws }, { max_hold: "1h" }],
	["rejects", { debug: rejects, warn: rejects }, { lock_delay: "1s" }],
	["lacks debug", { warn: () => undefined }, { head_start: "1s" }],
];

for (const [fault, log, misspelled] of LOGGERS) {
	describe(`a logger that ${fault}`, () => {
		const client = (world: World, network: Network) => new SimClient(world.platform(network), { log: log as Log });

		it("stops no retry", async () => {
			const world = new World();
			const failures: Network[] = [() => Promise.reject(new TransportError("refused", true))];
			const server = perfect(new SimServer(world));
			const dd = client(world, (request, signal) => (failures.pop() ?? server)(request, signal));

			assert.equal((await world.run(dd.lock("x"))).token, 1);
		});

		it("does not keep a lost lease's signal from aborting", async () => {
			const world = new World();
			const server = perfect(new SimServer(world));
			const broken = scripted(() => problem(409, "broken"));
			const dd = client(world, (request, signal) => (request.url.endsWith("/renew") ? broken : server)(request, signal));

			const lease = await world.run(dd.lock("x"));
			assert.ok((await world.run(lease.over())) instanceof LeaseLostError);
		});

		it("fails no call with a misspelled option", async () => {
			const world = new World();
			const dd = client(world, perfect(new SimServer(world)));

			assert.equal((await world.run(dd.lock("x", misspelled))).token, 1);
		});
	});
}
