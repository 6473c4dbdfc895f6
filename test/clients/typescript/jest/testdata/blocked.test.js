const { Client } = require("@doubledutch-lock/client");
const { startServer } = require("@doubledutch-lock/client/testing");

test("the renewal thread keeps a lease at the test's server, even under fake timers", async () => {
	const server = await startServer();
	try {
		jest.useFakeTimers({ doNotFake: ["nextTick", "queueMicrotask"] });
		await new Client(process.env.REAL_SERVER).withLock("report", async (lease) => {
			Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 9_000);
			expect(await server.client.verify("report", lease.token)).toBe(true);
		}, { ttl: "6s" });
	} finally {
		jest.useRealTimers();
		await server.stop();
	}
});
