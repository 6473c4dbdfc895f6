// Runs in a browser, and reports to the test that has opened it what came of it.
import { Client, type Duration } from "../src/browser.js";
import { renewed } from "./renewed.js";

/** What the page reports before it goes. */
export interface Report {
	readonly error?: string;
	/** What happened to the lock of the page, in the order of the event stream. */
	readonly kinds?: readonly string[];
	readonly held?: boolean;
	readonly tried?: boolean;
}

/** Uses a server that the page's own origin leads to. */
async function use(address: string, patience: Duration): Promise<Report> {
	const dd = new Client(address, { patience });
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
const { server = "", patience = "" } = Object.fromEntries(new URLSearchParams(location.search));
let report: Report;
do {
	report = await use(server, patience as Duration).catch((error: unknown): Report => ({ error: String(error) }));
	// On a busy machine, the patience can end before the browser has refused the request to another origin.
} while (server !== location.origin && report.error?.endsWith(" in time"));
await fetch("/report", { method: "POST", body: JSON.stringify(report) });
location.assign("/end");
