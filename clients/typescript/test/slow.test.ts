// Tests calls whose responses are slow, in virtual time.
import assert from "node:assert/strict";
import { describe, it } from "node:test";

import { UnknownOutcomeError } from "../src/errors.js";
import { type Network, perfect, problem, replyOf, SimClient, SimServer, untilAborted, World } from "./world.js";

describe("a handover without a successor", () => {
	// Each delay is that of one attempt's refusal. The try timeout is 3 s.
	for (const { what, delays, code } of [
		{ what: "is refused if the refusal is timely", delays: [2_000], code: "no_successor" },
		{ what: "is refused if the refusal of a retry is timely", delays: [Infinity, 0], code: "no_successor" },
		{ what: "is refused if the refusal is late, but no copy was sent", delays: [4_000], code: "no_successor" },
		{ what: "has an unknown outcome if the refusal is late, and a copy is unanswered", delays: [4_000, Infinity], code: "unknown" },
	]) {
		it(what, async () => {
			const world = new World();
			const server = perfect(new SimServer(world));
			const network: Network = async (request, signal) => {
				if (!request.url.endsWith("/handover")) return server(request, signal);

				const delay = delays.shift();
				if (delay === undefined) return untilAborted(signal); // it never connects

				request.onSend();
				await world.sleep(delay);
				return replyOf(problem(409, "no_successor"));
			};
			const lease = await world.run(new SimClient(world.platform(network)).lock("db"));

			await assert.rejects(world.run(lease.handOver("next")), { code });
		});
	}
});

describe("a cron task", () => {
	const CRON = "* * * * *";

	/** Returns a client whose read of the task, and whose claim, take the given times. */
	function slowClient(world: World, readMs: number, claimMs: number, isNew = false): SimClient {
		const network: Network = async (request) => {
			const isRead = request.method === "GET";
			request.onSend();
			await world.sleep(isRead ? readMs : claimMs);

			if (isRead && isNew) return replyOf(problem(404, "no_task"));
			return replyOf({ status: 200, body: { status: "done", result: "7" } });
		};
		return new SimClient(world.platform(network));
	}

	for (const isNew of [true, false]) {
		it(`that does not wait has a whole try timeout for its claim, if it ${isNew ? "is new" : "exists"}`, async () => {
			const world = new World();
			const client = slowClient(world, 2_500, 2_500, isNew);

			const done = await world.run(client.once("report", () => 0, { cron: CRON, wait: "0s" }));

			assert.equal(done.result, 7);
		});
	}

	for (const { what, wait, readMs, endsAt } of [
		{ what: "its read has had no response", wait: "0s", readMs: Infinity, endsAt: 4_000 },
		{ what: "it waits", wait: "5s", readMs: 2_500, endsAt: 6_000 },
	] as const) {
		it(`gets no more time if ${what}`, async () => {
			const world = new World();
			const client = slowClient(world, readMs, Infinity);

			await assert.rejects(world.run(client.once("report", () => 0, { cron: CRON, wait })), UnknownOutcomeError);

			assert.equal(world.now, endsAt);
		});
	}
});
