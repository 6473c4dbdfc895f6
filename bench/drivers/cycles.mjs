// Runs acquire/release cycles with the TypeScript client. See libraries.go for the protocol.
import { createInterface } from "node:readline";
import { Client } from "../../clients/typescript/dist/node.mjs";

const [workers, url] = process.argv.slice(2);
const client = new Client(url);
let count = 0;
let stopping = false;

/** @param {number} worker */
async function work(worker) {
	for (let n = 0; !stopping; n++) {
		const lease = await client.lock(`typescript/${worker}-${n % 100}`);
		await lease.release();
		count++;
	}
}

createInterface({ input: process.stdin })
	.on("line", () => process.stdout.write(`${count}\n`))
	.on("close", () => (stopping = true));
await Promise.all(Array.from({ length: Number(workers) }, (_, worker) => work(worker)));
process.exit();
