// Sets up incidents for the tests and the screenshots.
import { setTimeout as sleep } from "node:timers/promises";
import { addCleanup, timeout } from "./harness.js";

/**
 * A job dies while it holds a lock, ten clients wait for that lock, and another client's request is
 * rejected as a deadlock.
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
 * Four locks have waiters: those of a healthy leader, of a dead holder with a long TTL and of a hung
 * holder that still renews, and a subtree lock. Past leases let the server report them after ten
 * seconds instead of thirty.
 * @param {import("node:test").TestContext} t @param {import("./harness.js").Server} server
 */
export async function stageStuckLocks(t, server) {
	for (const name of ["scheduler", "export", "billing"]) {
		for (let i = 1; i <= 3; i++) await server.release(name, (await server.acquire(name, { owner: `${name}@host-${i}`, ttl: 600 })).key);
	}
	const hold = (name, options, headers) => server.request("POST", "/v1/locks/" + encodeURIComponent(name), { ttl: 600, ...options }, headers);
	const enqueue = (name, owner, position, headers) => {
		void hold(name, { owner, wait: -1 }, headers).catch(() => {}); // the test ends first
		return waitForQueue(server, encodeURIComponent(name), position);
	};
	const campaign = { "Lock-Election": "true" };
	const alive = [
		await hold("scheduler", { owner: "scheduler@host-1", metadata: "http://10.0.0.7:8080" }, campaign),
		await hold("billing", { owner: "billing@worker-1", metadata: "https://ci.example/runs/812" }),
		await hold("tenants/42/", { owner: "migration@db-1", tree: true }),
	];
	const renew = () => Promise.all(alive.map(({ key }) => server.request("POST", "/v1/holds/renew", { key })));
	await renew();
	const renewals = setInterval(() => { renew().catch(() => {}); }, 3000);
	addCleanup(t, () => clearInterval(renewals));
	await hold("export", { owner: "export@worker-3", ttl: 28800 });

	await enqueue("scheduler", "scheduler@host-2", 1, campaign);
	await enqueue("export", "export@worker-4", 1);
	for (const i of [1, 2]) await enqueue("billing", `billing@worker-${i + 1}`, i);
	for (const item of ["invoices", "orders", "users"]) await enqueue("tenants/42/" + item, item + "@web-1", 1);
}

/**
 * Stages six problems on a cluster: a dead node, a hung holder, a deadlock without sessions, a
 * blocked subtree, an overdue job and a failed one. A hundred leases expire as well. Returns once
 * the server reports them all.
 * @param {import("node:test").TestContext} t @param {import("./harness.js").Server[]} nodes
 * @returns {Promise<{server: import("./harness.js").Server, dead: string}>} the leader, and the dead node's name
 */
export async function stageBadDay(t, nodes) {
	const server = await leaderOf(nodes), dead = nodes.find((n) => n !== server);
	// Past leases let the server report a long one after ten seconds instead of thirty.
	for (const name of ["billing", "orders", "customers"]) await server.release(name, (await server.acquire(name, { ttl: 600 })).key);
	const alive = await Promise.all([
		server.acquire("billing", { owner: "billing@worker-1", ttl: 600, metadata: "https://ci.example/runs/812" }),
		server.acquire("orders", { owner: "import@db-1", ttl: 600 }),
		server.acquire("customers", { owner: "export@db-2", ttl: 600 }),
		server.acquire("tenants/42/", { owner: "migration@db-1", ttl: 600, tree: true }),
	]);
	const renewals = setInterval(() => { for (const { key } of alive) server.request("POST", "/v1/holds/renew", { key }).catch(() => {}); }, 3000);
	addCleanup(t, () => clearInterval(renewals));
	for (const [name, owner] of [
		["billing", "billing@worker-2"], ["billing", "billing@worker-3"], ["customers", "import@db-1"], ["orders", "export@db-2"],
		["tenants/42/invoices", "invoices@web-1"], ["tenants/42/users", "users@web-2"],
	]) server.acquire(name, { owner, ttl: 600, wait: -1 }).catch(() => {}); // the test ends first

	await Promise.all(Array.from({ length: 100 }, (_, i) => server.acquire(`thumbnail-${i}`, { owner: "resize@web-3", ttl: 1 })));
	await runTask(server, "sync-orders", { every: 2, owner: "cron@host-1" }, "complete");
	await runTask(server, "migrate-42", { max_attempts: 1, owner: "deploy@ci-7" }, "fail", { error: "relation invoices does not exist" });
	await dead.stop("SIGKILL");

	const expected = "blocking_subtree,long_hold,lost_lease,node_unreachable,probable_deadlock,task_failed,task_overdue";
	for (const end = Date.now() + timeout; ; await sleep(500)) {
		const kinds = (await server.request("GET", "/v1/findings")).findings.map((f) => f.kind).sort().join();
		if (kinds === expected) return { server, dead: dead.name };
		if (Date.now() > end) throw new Error(`the findings are ${kinds}, want ${expected}`);
	}
}

/** Waits for a leader, and returns it. @param {import("./harness.js").Server[]} nodes */
export async function leaderOf(nodes) {
	for (; ; await sleep(200)) {
		const { leader } = await nodes[0].request("GET", "/v1/cluster");
		const node = nodes.find((n) => n.name === leader);
		if (node && (await node.request("GET", "/v1/locks")).http === 200) return node;
	}
}

/** Claims a task, and reports the attempt with verb: "complete" or "fail". */
export async function runTask(server, name, options, verb, report = {}) {
	const { key } = await server.request("POST", "/v1/tasks/" + name, { owner: "host-1", ttl: 600, ...options });
	const { http, detail } = await server.request("POST", `/v1/tasks/${name}/${verb}`, { key, ...report });
	if (http !== 200) throw new Error(`${verb} ${name}: ${detail}`);
}

/**
 * Waits until a lock has n waiters. This fixes the queue order, which concurrent requests do not.
 * @param {import("./harness.js").Server} server @param {string} name @param {number} n
 */
export async function waitForQueue(server, name, n) {
	while ((await server.request("GET", "/v1/locks/" + name)).queue_length !== n);
}
