// Simulates an unreliable network, and checks that no two clients ever treat one lock as held.
import assert from "node:assert/strict";
import { describe, it, type TestContext } from "node:test";

import { Registration } from "../src/keeper/registration.js";
import type { News } from "../src/keeper/renewable.js";
import { Renewal } from "../src/keeper/renewal.js";
import { TransportError } from "../src/transport/platform.js";
import { HeldError, LeaseLostError, UnavailableError } from "../src/values/errors.js";
import { holder, type Network, perfect, replyOf, SimClient, SimServer, untilAborted, World } from "./world.js";

const TTL = 3_000;
const SEEDS = Array.from({ length: 15 }, (_, i) => i + 1);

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
		const latency = delay();
		// If a slow response is the last before an outage, the client relies on the deadline that it gives.
		if (latency > TTL / 10 && world.random() < 0.5) brokenUntil = world.now + 2 * TTL;
		await world.sleep(latency);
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

/** Runs four clients that contend for one lock. The world's seed determines the whole run. */
async function simulate(world: World, slow: number, loss?: number): Promise<Simulation> {
	// A server clock that runs fast is the dangerous direction.
	const server = new SimServer(world, world.between(1, 1.009));
	server.mayExpire = true;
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
		for (const seed of SEEDS) {
			const run = await simulate(new World(seed), 0.9 * TTL);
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
			const run = await simulate(new World(seed), 10, 0);
			assert.deepEqual(overlaps(run), []);
			assert.equal(run.losses, 0);
			assert.ok(run.windows.length > 15);
		}
	});

	/** Each makes the client count from the response, whose time `now` returns. */
	const faults = {
		"a grant"(t: TestContext, now: () => number) {
			// eslint-disable-next-line @typescript-eslint/unbound-method -- it is called with a renewal
			const { start } = Renewal.prototype;
			t.mock.method(Renewal.prototype, "start", function (this: Renewal, ...[grant, ...rest]: Parameters<typeof start>) {
				return start.call(this, { ...grant, sent: now() }, ...rest);
			});
		},
		"a renewal"(t: TestContext, now: () => number) {
			// eslint-disable-next-line @typescript-eslint/unbound-method -- it is called with a registration
			const { apply } = Registration.prototype;
			t.mock.method(Registration.prototype, "apply", function (this: Registration, news: News) {
				apply.call(this, news.kind === "renewed" ? { ...news, sent: now() } : news);
			});
		},
	};

	for (const [what, plant] of Object.entries(faults)) {
		it(`the check detects a client that counts the TTL of ${what} from the response`, async (t) => {
			let world: World;
			plant(t, () => world.now);

			let detections = 0;
			for (const seed of SEEDS) {
				world = new World(seed);
				if (overlaps(await simulate(world, 0.9 * TTL)).length > 0) detections++;
			}
			assert.ok(detections >= 3, `only ${detections} seeds show an overlap`);
		});
	}

	it("a slow renewal counts from its request", async () => {
		const world = new World();
		const server = new SimServer(world);
		let sent: number | undefined;
		const oneSlowRenewal: Network = async (request, signal) => {
			if (sent !== undefined) return untilAborted(signal);
			if (!request.url.endsWith("/renew")) return perfect(server)(request, signal);

			sent = world.now;
			const response = await perfect(server)(request, signal);
			await world.sleep(2_000);
			return response;
		};
		const lease = await world.run(new SimClient(world.platform(oneSlowRenewal)).lock("db", { ttl: "30s" }));

		await world.run(lease.over());

		// The TTL, less 1% for the clocks' drift and a margin of 500 ms.
		assert.equal(Math.round(world.now - (sent ?? NaN)), 29_200);
		assert.equal(holder(server), lease.token);
	});
});
