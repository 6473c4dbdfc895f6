// Tests what is logged, and that the application's logger changes no outcome, in virtual time.
import assert from "node:assert/strict";
import { describe, it } from "node:test";

import { LeaseLostError } from "../src/values/errors.js";
import type { Log } from "../src/values/log.js";
import { TransportError } from "../src/transport/platform.js";
import { type Network, perfect, problem, replyOf, scripted, SimClient, SimServer, World } from "./world.js";

const throws = () => assert.fail("the logger is broken");
const rejects = (): unknown => Promise.reject(new Error("the logger is broken"));

const LOGGERS: [fault: string, log: Partial<Log>][] = [
	["throws", { debug: throws, warn: throws }],
	["rejects", { debug: rejects, warn: rejects }],
	["lacks debug", { warn: () => undefined }],
];

for (const [fault, log] of LOGGERS) {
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
	});
}

describe("without a logger, the console gets one warning", () => {
	/** Grants everything, and rejects every renewal. */
	const network: Network = (request) => {
		const { key } = JSON.parse(request.body ?? "{}") as { key?: string };
		const granted = { status: 200, body: { key, token: 7, ttl: 30, expires_in: 30 } };
		return Promise.resolve(replyOf(request.url.endsWith("/renew") ? problem(409, "broken") : granted));
	};

	it("for a lost lease", async (t) => {
		const warn = t.mock.method(console, "warn", () => undefined);
		const world = new World();
		const lease = await world.run(new SimClient(world.platform(network)).lock("x"));

		await world.run(lease.over());

		assert.deepEqual(warn.mock.calls.map((call) => call.arguments), [['doubledutch: lock "x", token 7 is lost: broken']]);
	});

	it("for a lost session with several locks", async (t) => {
		const warn = t.mock.method(console, "warn", () => undefined);
		const world = new World();
		const session = await world.run(new SimClient(world.platform(network)).session());
		for (const name of ["x", "y"]) await world.run(session.lock(name));

		await world.run(session.over());

		assert.deepEqual(warn.mock.calls.map((call) => call.arguments), [["doubledutch: the session is lost: broken"]]);
	});
});
