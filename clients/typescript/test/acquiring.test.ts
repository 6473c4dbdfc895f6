// Tests acquires that wait, are aborted, or get a grant that they cannot use, in virtual time.
import assert from "node:assert/strict";
import { describe, it } from "node:test";

import { HeldError } from "../src/values/errors.js";
import { type Network, holder, perfect, replyOf, SimClient, SimServer, untilAborted, World } from "./world.js";

describe("acquiring", () => {
	it("an aborted acquire is released even if the release overtakes it", async () => {
		const world = new World();
		const server = new SimServer(world);
		const network: Network = async (request, signal) => {
			request.onSend();
			// The acquire takes two seconds to arrive, and arrives even if the client aborts it.
			if (request.method === "POST") await world.sleep(2_000);
			return Promise.race([server.handle(request).then(replyOf), untilAborted(signal)]);
		};
		const dd = new SimClient(world.platform(network));
		const stop = new AbortController();
		const acquired = dd.lock("db", { signal: stop.signal });
		world.after(10, () => stop.abort(new Error("enough")));
		await assert.rejects(world.run(acquired), /enough/);
		assert.ok(world.now < 20, "the abort must take effect immediately");
		await world.run(world.sleep(2_500));
		assert.equal(holder(server), undefined);
		assert.equal((await world.run(dd.lock("db"))).token, 2, "want one earlier grant that was released");
	});

	it("an acquire that is aborted in the queue leaves it", async () => {
		const world = new World();
		const server = new SimServer(world);
		const dd = new SimClient(world.platform(perfect(server)));
		await world.run(dd.lock("db"));
		const stop = new AbortController();
		const waits = dd.lock("db", { signal: stop.signal });
		world.after(10_000, () => stop.abort());
		await assert.rejects(world.run(waits), { name: "AbortError" });
		await world.run(world.sleep(1));
		assert.equal(server.locks.get("db")?.queue.length, 0);
	});

	it("a long wait keeps its queue position and ends with HeldError", async () => {
		const world = new World();
		const server = new SimServer(world);
		const dd = new SimClient(world.platform(perfect(server)));
		const first = await world.run(dd.lock("db"));
		const places: number[] = [];
		const second = dd.lock("db", { onPlace: ({ position }) => places.push(position) });
		await assert.rejects(world.run(dd.lock("db", { wait: "1m" })), HeldError);
		assert.ok(world.now >= 60_000 && world.now < 61_000);
		await world.run(first.release());
		assert.equal((await world.run(second)).token, 2);
		assert.ok(places.length > 10 && places.every((waiter) => waiter === 1));
	});

	it("a grant that expires before it arrives throws UnavailableError", async () => {
		const world = new World();
		const server = new SimServer(world);
		server.mayExpire = true;
		const network: Network = async (request, signal) => {
			const reply = await perfect(server)(request, signal);
			if (!request.url.endsWith("/renew")) await world.sleep(20);
			return reply;
		};
		const dd = new SimClient(world.platform(network));
		for (const wait of ["0s", "1m"] as const) {
			await assert.rejects(world.run(dd.lock("db", { ttl: "10ms", wait })), { name: "UnavailableError", message: /too slowly for a ttl of 10 ms/ });
		}
		assert.ok(world.now < 1_000);
	});

	it("a margin that is too large for the TTL is rejected", async () => {
		const world = new World();
		const server = new SimServer(world);
		const dd = new SimClient(world.platform(perfect(server)), { margin: "5s" });
		await assert.rejects(world.run(dd.lock("db", { ttl: "10s" })), /margin/);
		await world.run(world.sleep(1));
		assert.equal(holder(server), undefined);
	});
});
