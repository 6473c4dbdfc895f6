// Tests how the client listens to the application's abort signals.
import assert from "node:assert/strict";
import { getEventListeners } from "node:events";
import { describe, it, mock } from "node:test";

import { onAbort } from "../src/values/signals.js";
import { perfect, SimClient, SimServer, World } from "./world.js";

describe("an abort signal", () => {
	it("has no listener once its call has ended", async () => {
		const world = new World();
		const client = new SimClient(world.platform(perfect(new SimServer(world))));
		const { signal } = new AbortController();

		await world.run(client.withLock("db", () => undefined, { signal }));

		assert.equal(getEventListeners(signal, "abort").length, 0);
	});

	it("calls the callbacks that remain", () => {
		const controller = new AbortController();
		const removed = mock.fn();
		const remaining = mock.fn();
		const remove = onAbort(controller.signal, removed);
		onAbort(controller.signal, remaining);

		remove();
		controller.abort();

		assert.equal(removed.mock.callCount(), 0);
		assert.equal(remaining.mock.callCount(), 1);
	});

	it("can be used again after its last callback was removed", () => {
		const controller = new AbortController();
		const later = mock.fn();
		const remove = onAbort(controller.signal, () => undefined);
		remove();

		onAbort(controller.signal, later);
		remove(); // a repeated removal has no effect
		controller.abort();

		assert.equal(later.mock.callCount(), 1);
	});
});
