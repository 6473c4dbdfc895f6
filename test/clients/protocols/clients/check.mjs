// Runs a client's operations, and prints one line of JSON for each.
import { createRequire } from "node:module";

const report = (test, outcome, text = "") => console.log(JSON.stringify({ test, outcome, text }));
const [host, port] = process.argv.slice(2);

/** Imports a client, or reports that it is not installed. */
export async function load(name) {
	try {
		return await import(name);
	} catch {
		report("version", "skipped", `not installed: ${name}: run npm ci in test/clients/protocols/clients`);
		report("", "end");
		process.exit();
	}
}

/** Calls each operation with the server's host and port. */
export async function check(name, operations) {
	report("version", "ok", createRequire(import.meta.url)("./package-lock.json").packages[`node_modules/${name}`].version);
	for (const [test, operation] of Object.entries(operations)) {
		try {
			await operation(host, Number(port));
			report(test, "ok");
		} catch (error) {
			report(test, "failed", String(error?.stack ?? error));
		}
	}
	report("", "end");
	process.exit(); // without waiting for open connections
}
