// Tests calls whose responses are slow, in virtual time.
import assert from "node:assert/strict";
import { describe, it } from "node:test";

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
