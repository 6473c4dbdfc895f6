// Runs the operations of a client, and prints a line of JSON for each.
import { createRequire } from "node:module";

const report = (test, outcome, text = "") => console.log(JSON.stringify({ test, outcome, text }));
const [host, port] = process.argv.slice(2);

/** Imports a client, or says that it is not on this machine. */
export async function load(name) {
	try {
		return await import(name);
	} catch {
		report("version", "skipped", `there is no ${name}: run npm ci in test/protocols/clients`);
		report("", "end");
		process.exit();
	}
}

/** Calls each operation with the host and the port of the server. */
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
	process.exit(); // whatever is still connected
}
