// Sets up an incident for incident.test.js and the screenshots: a job hangs while it holds a lock,
// ten clients wait for that lock, and another client's request is rejected as a deadlock.

/**
 * @param {import("./harness.js").Server} server
 * @returns {Promise<{waiting: Promise<{http: number}>[]}>} the pending acquire requests
 */
export async function stageIncident(server) {
	// Build a history in which the job finishes quickly.
	for (let i = 0; i < 8; i++) {
		const { key } = await server.acquire("nightly-report", { owner: `report@worker-${i % 3 + 1}`, ttl: 600 });
		await server.release("nightly-report", key);
	}
	await server.acquire("nightly-report", { owner: "report@worker-2", ttl: 3600, metadata: "pid 4711, run of 02:00" });
	const waiting = [];
	for (let i = 0; i < 10; i++) {
		waiting.push(server.acquire("nightly-report", { owner: `report@web-${i + 1}`, ttl: 3600, wait: 3600 }));
		await waitForQueue(server, "nightly-report", i + 1);
	}

	// Two clients acquire two locks in opposite order. Deadlock detection requires sessions.
	const ids = [];
	for (const owner of ["import@db-1", "export@db-2"]) ids.push((await server.request("POST", "/v1/sessions", { owner, ttl: 3600 })).id);
	const acquire = (name, i, wait) => server.acquire(name, { session: ids[i], ...(wait ? { wait } : {}) });
	await acquire("orders", 0);
	await acquire("customers", 1);
	waiting.push(acquire("customers", 0, 3600));
	await waitForQueue(server, "customers", 1);
	const rejected = await acquire("orders", 1, 3600);
	if (rejected.code !== "deadlock") throw new Error("want a deadlock error, got " + JSON.stringify(rejected));
	for (const w of waiting) w.catch(() => {}); // the test may end first
	return { waiting };
}

/**
 * Waits until a lock has n waiters. This fixes the queue order, which concurrent requests do not.
 * @param {import("./harness.js").Server} server @param {string} name @param {number} n
 */
async function waitForQueue(server, name, n) {
	while ((await server.request("GET", "/v1/locks/" + name)).queue_length !== n);
}
