// Runs acquire/release cycles in Node. See driver.go for the protocol.
import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";

const [library, workers, url] = process.argv.slice(2);
const ca = readFileSync(process.env.DOUBLEDUTCH_CA_CERT);

/** @type {Record<string, () => Promise<(name: string) => Promise<{ release(): Promise<unknown> }>>>} */
const libraries = {
	async doubledutch() {
		const { Client } = await import("../../clients/typescript/dist/node.mjs");
		const client = new Client(url);
		return (name) => client.lock(name);
	},
	async etcd3() {
		const { Etcd3 } = await import("etcd3");
		// gRPC would send the IP address as the TLS server name, which Node rejects.
		const grpcOptions = { "grpc.ssl_target_name_override": "localhost" };
		const client = new Etcd3({ hosts: url, credentials: { rootCertificate: ca }, grpcOptions });
		return (name) => client.lock(name).acquire();
	},
	async "redis-semaphore"() {
		const { Redis } = await import("ioredis");
		const { Mutex } = await import("redis-semaphore");
		const client = new Redis(url, { tls: { ca } });
		return async (name) => {
			const mutex = new Mutex(client, name);
			await mutex.acquire();
			return mutex;
		};
	},
};
const lock = await libraries[library]();

/**
 * @param {number} worker
 * @param {number} end
 */
async function work(worker, end) {
	let cycles = 0;
	for (; performance.now() < end; cycles++) {
		const lease = await lock(`typescript/${worker}-${cycles % 100}`);
		await lease.release();
	}
	return cycles;
}

for await (const line of createInterface({ input: process.stdin })) {
	const end = performance.now() + Number(line) * 1000;
	const cycles = await Promise.all(Array.from({ length: Number(workers) }, (_, worker) => work(worker, end)));
	process.stdout.write(`${cycles.reduce((sum, n) => sum + n)}\n`);
}
process.exit();
