// Runs in the browser and reports its results to browser.test.ts.
import { Client, type Duration } from "../src/browser.js";
import { renewed } from "./renewed.js";

/** The results that the page reports before it unloads. */
export interface Report {
	readonly error?: string;
	/** The kinds of the lock's events, in stream order. */
	readonly kinds?: readonly string[];
	readonly held?: boolean;
	readonly tried?: boolean;
}

/** Exercises the client against the server at `address`. */
async function use(address: string, retryTimeout: Duration): Promise<Report> {
	const dd = new Client(address, { retryTimeout });
	const { held } = await dd.get("page");
	const kinds: string[] = [];
	let tried = false;
	for await (const { kind } of dd.watch({ lock: "page" })) {
		kinds.push(kind);
		if (kind === "released") break;
		if (kind !== "began") continue;
		await using lease = await dd.lock("page", { ttl: "15s", owner: "a page" });
		tried = (await dd.tryLock("page")) !== undefined;
		await renewed(lease);
	}
	await dd.lock("left behind", { ttl: "1h" });
	return { held, kinds, tried };
}

await fetch("/runs");
const { server = "", retryTimeout = "" } = Object.fromEntries(new URLSearchParams(location.search));
let report: Report;
do {
	report = await use(server, retryTimeout as Duration).catch((error: unknown): Report => ({ error: String(error) }));
	// On a busy machine, the retry timeout can expire before the browser blocks the cross-origin
	// request.
} while (server !== location.origin && report.error?.includes("timed out waiting for"));
await fetch("/report", { method: "POST", body: JSON.stringify(report) });
location.assign("/end");
