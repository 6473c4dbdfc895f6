// Simulates an unreliable network, and checks that no two clients ever treat one lock as held.
import assert from "node:assert/strict";
import { describe, it } from "node:test";

import { HeldError, LeaseLostError, UnavailableError } from "../src/errors.js";
import { Renewer } from "../src/renewer.js";
import type { Fields } from "../src/fields.js";
import { TransportError } from "../src/platform.js";
import { type Network, replyOf, SimClient, SimServer, untilAborted, World } from "./world.js";

const TTL = 3_000;

/** A network that delays, drops and duplicates requests and responses. */
function faulty(world: World, server: SimServer, loss: number, slow: number): Network {
	const delay = () => (world.random() < 0.1 ? world.between(0, slow) : world.between(1, 20));
	let brokenUntil = 0;
	const carry: Network = async (request, signal) => {
		if (world.random() < loss / 10) brokenUntil = world.now + world.between(0, 2 * TTL);
		if (world.now < brokenUntil) return untilAborted(signal);
		if (world.random() < loss / 4) throw new TransportError("connection refused", true);
		request.onSend();
		await world.sleep(delay());
		if (world.random() < loss) return untilAborted(signal);
		// a delayed duplicate
		if (world.random() < loss / 2) void world.sleep(delay()).then(() => server.handle(request));
		const response = await server.handle(request);
		await world.sleep(delay());
		if (world.random() < loss) throw new TransportError("connection reset");
		return replyOf(response);
	};
	return (request, signal) => Promise.race([carry(request, signal), untilAborted(signal)]);
}

interface Window {
	readonly start: number;
	readonly end: number;
	readonly token: number;
}

interface Simulation {
	readonly windows: Window[];
	readonly losses: number;
}

/** Runs four clients that contend for one lock. The seed determines the whole run. */
async function simulate(seed: number, slow: number, loss?: number): Promise<Simulation> {
	const world = new World(seed);
	// A server clock that runs fast is the dangerous direction.
	const server = new SimServer(world, world.between(1, 1.009));
	const lossy = loss ?? world.choose(0.01, 0.1, 0.3);
	const windows: Window[] = [];
	let losses = 0;
	const live = async () => {
		const dd = new SimClient(world.platform(faulty(world, server, lossy, slow)), { retryTimeout: "forever", tryTimeout: "1s" });
		while (world.now < 100_000) {
			const wait = world.choose(undefined, "0s", "2s", "20s") as "2s" | undefined;
			try {
				const lease = await dd.lock("db", { ttl: `${TTL}ms`, ...(wait && { wait }) });
				const start = world.now;
				let end = Infinity;
				lease.signal.addEventListener("abort", () => (end = world.now));
				await Promise.race([world.sleep(world.choose(10, 1_000, 8_000)), lease.over()]);
				const released = lease.release();
				windows.push({ start, end, token: lease.token });
				await released;
			} catch (error) {
				if (error instanceof LeaseLostError) losses++;
				else if (!(error instanceof HeldError || error instanceof UnavailableError)) throw error;
				await world.sleep(world.between(0, 2_000));
			}
		}
	};
	await world.run(Promise.all([live(), live(), live(), live()]));
	return { windows: windows.sort((a, b) => a.start - b.start), losses };
}

function overlaps({ windows }: Simulation): Window[] {
	return windows.filter((window, i) => window.start < (windows[i - 1]?.end ?? 0) - 1e-6);
}

describe("exclusion", () => {
	it("leases never overlap on an unreliable network", async () => {
		let [grants, losses] = [0, 0];
		for (let seed = 1; seed <= 15; seed++) {
			const run = await simulate(seed, 0.9 * TTL);
			assert.deepEqual(overlaps(run), [], `seed ${seed}`);
			const tokens = run.windows.map(({ token }) => token);
			assert.deepEqual(tokens, [...new Set(tokens)].sort((a, b) => a - b), "fencing tokens must increase over time");
			grants += run.windows.length;
			losses += run.losses;
		}
		assert.ok(grants > 150, `only ${grants} grants`);
		assert.ok(losses > 5, `only ${losses} leases were lost, too few for the test to be meaningful`);
	});

	it("no lease is lost without faults", async () => {
		for (let seed = 1; seed <= 5; seed++) {
			const run = await simulate(seed, 10, 0);
			assert.deepEqual(overlaps(run), []);
			assert.equal(run.losses, 0);
			assert.ok(run.windows.length > 15);
		}
	});

	it("the check detects a client that counts the TTL from the response", async () => {
		// eslint-disable-next-line @typescript-eslint/unbound-method -- they are called with a renewer
		const { acknowledge, extend } = Renewer.prototype;
		const late = (original: (sent: number, fields: Fields) => void) =>
			function (this: Renewer, sent: number, fields: Fields): void {
				original.call(this, sent + LATE.by, fields);
			};
		const LATE = { by: 0.5 * TTL };
		Renewer.prototype.acknowledge = late(acknowledge);
		Renewer.prototype.extend = late(extend);
		try {
			let found = 0;
			for (let seed = 1; seed <= 30 && found === 0; seed++) found += overlaps(await simulate(seed, 0.9 * TTL)).length;
			assert.ok(found > 0);
		} finally {
			Object.assign(Renewer.prototype, { acknowledge, extend });
		}
	});
});
