// The shop's worker. One replica credits loyalty points, and one of them adds up the sales each night.
import { once } from "node:events";
import { createServer } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, type Job, type Lease, takeFence } from "@doubledutch-lock/client/node";
import pg from "pg";

const BATCH_SIZE = 100;
const IDLE_MS = 250;
const HEALTH_PORT = Number(process.argv[2] ?? 9001);

const dd = new Client();
const pool = new pg.Pool({ idle_in_transaction_session_timeout: 60_000 });
// Without these listeners, a lost connection ends the process. A query reports the error itself.
pool.on("error", () => {});
pool.on("connect", (db) => db.on("error", () => {}));

/** Runs `work` in a transaction, unless the lock has had a newer holder. */
async function fencedTransaction<T>(lease: Lease, work: (db: pg.PoolClient) => Promise<T>): Promise<T> {
	const db = await pool.connect();
	try {
		await db.query("BEGIN");
		await takeFence("postgresql", async (sql, values) => (await db.query(sql, values)).rows, lease.name, lease.token);
		const result = await work(db);
		await db.query("COMMIT");
		db.release();
		return result;
	} catch (error) {
		db.release(true); // closing the connection rolls back
		throw error;
	}
}

/** Credits the points of new invoices, for as long as this replica leads. */
async function creditPoints(lease: Lease, stop: AbortSignal): Promise<void> {
	while (!stop.aborted) {
		const count = await fencedTransaction(lease, creditOneBatch);
		if (count < BATCH_SIZE) await sleep(IDLE_MS, undefined, { signal: stop });
	}
}

/** Consumes the next invoices, and returns how many. The points and the position commit together. */
async function creditOneBatch(db: pg.PoolClient): Promise<number> {
	const { rows } = await db.query<{ invoice: string; customer: string; amount: number }>(
		`SELECT invoice, customer, amount FROM orders
		WHERE invoice > (SELECT last_invoice FROM points_position) ORDER BY invoice LIMIT $1`,
		[BATCH_SIZE],
	);

	for (const { invoice, customer, amount } of rows) {
		await db.query(
			"INSERT INTO points AS p VALUES ($1, $2) ON CONFLICT (customer) DO UPDATE SET points = p.points + $2",
			[customer, amount],
		);
		await db.query("UPDATE points_position SET last_invoice = $1", [invoice]);
	}
	return rows.length;
}

/** Adds up each day's sales. A failed run is retried, so it must be safe to repeat. */
async function addUpSales(): Promise<void> {
	await pool.query(
		`INSERT INTO daily_sales SELECT (placed_at AT TIME ZONE 'UTC')::date, sum(amount) FROM orders GROUP BY 1
		ON CONFLICT (day) DO UPDATE SET amount = EXCLUDED.amount`,
	);
}

const shutdown = Promise.race([once(process, "SIGTERM"), once(process, "SIGINT")]);
const jobs = new Map<string, Job>();

// Tells the monitoring what this replica's jobs are doing. A standby is healthy.
// A job's last error can contain secrets, so it appears only in the log.
const health = createServer((_, response) => {
	const isHealthy = jobs.size > 0 && jobs.values().every((job) => job.state !== "failing" && job.state !== "stopped");
	const states = Object.fromEntries(jobs.entries().map(([name, job]) => [name, { state: job.state }]));
	response.writeHead(isHealthy ? 200 : 503, { "Content-Type": "application/json" });
	response.end(JSON.stringify(states));
}).listen(HEALTH_PORT, "127.0.0.1");
await once(health, "listening"); // a process that cannot get its port must start no job

const points = await dd.lead("shop/points", creditPoints);
const sales = await dd.schedule("shop/daily-sales", addUpSales, { cron: "30 2 * * *" });
jobs.set("shop/points", points).set("shop/daily-sales", sales);

await shutdown;
await Promise.all([points.stop(), sales.stop()]); // waits for the batch, and for a running report
health.close();
health.closeAllConnections();
await pool.end();
