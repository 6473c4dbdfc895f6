// Runs test/cases/limits.json: semaphores, rate limits and pools.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { before, describe, it } from "node:test";

import { type Client, HeldError, type Lease, type PoolWant, RefusedError, type Want } from "../src/node.js";
import { needsServer, Server } from "./server.js";

interface Options {
	readonly slots?: number | undefined;
	readonly take?: number | undefined;
	readonly per?: number | undefined;
}

type Named = string | ({ readonly name: string } & Options);

interface Step extends Options {
	readonly lock?: string;
	readonly all?: readonly Named[];
	readonly any?: readonly Named[];
	readonly count?: number;
	readonly as?: string;
	readonly want?: Readonly<Record<string, readonly number[]>> | "held" | "refused";
	readonly release?: string;
	readonly used?: number;
}

const { cases } = JSON.parse(readFileSync("../../test/cases/limits.json", "utf8")) as {
	cases: readonly { readonly about: string; readonly steps: readonly Step[] }[];
};

/** Converts `per` from seconds to a duration string. */
function inUnits<T extends Options>({ per, ...rest }: T): Omit<T, "per"> & { per?: `${number}s` } {
	return { ...rest, ...(per !== undefined && { per: `${per}s` as const }) };
}

function attempt(dd: Client, { lock = "", all, any, count, slots, take, per }: Step): Promise<Lease> {
	const wants = (all ?? any ?? []).map((want): Want & PoolWant => (typeof want === "string" ? want : inUnits(want)));
	if (all) return dd.lockAll(wants, { wait: "0s" });
	if (any) return dd.lockAny(wants, { wait: "0s", ...(count !== undefined && { count }) });
	return dd.lock(lock, { wait: "0s", ...inUnits({ slots, take, per }) });
}

describe("slots, rates and pools", needsServer, () => {
	let dd: Client;
	const leases = new Map<string | undefined, Lease>();
	before(async () => {
		dd = (await new Server().start().ready()).client();
	});

	async function act(step: Step): Promise<Step["want"]> {
		const held = leases.get(step.release);
		if (step.release !== undefined && held) {
			if (step.used !== undefined) held.used(step.used);
			await held.release();
			return undefined;
		}
		const lease = await attempt(dd, step);
		leases.set(step.as, lease);
		assert.deepEqual(lease.permits, lease.permitsOf(lease.name));
		return Object.fromEntries(lease.names.map((name) => [name, lease.permitsOf(name)]));
	}

	it("only a rate has used slots", async () => {
		await using lease = await dd.lock("no rate", { slots: 10 });
		assert.throws(() => {
			lease.used(1);
		}, RefusedError);
	});

	it("used takes what a release can tell", async () => {
		await using set = await dd.lockAll(["u/1", "u/2"].map((name) => ({ name, slots: 10, per: "1h" })));
		for (const bad of [-1, 0.5, 1e9 + 1, "2" as unknown as number]) assert.throws(() => set.used(bad), RefusedError);
		assert.throws(() => set.used("2" as unknown as number), /not "2"/);
		assert.throws(() => set.used(1, "u/3"), /not one of the lease/);
		set.used(3, "u/2");
		set.used(4, "u/2");
		assert.throws(() => set.used(1), /one lock only/);
	});

	for (const { about, steps } of cases) {
		it(about, async () => {
			for (const step of steps) {
				const got = await act(step).catch((error: unknown) => {
					if (error instanceof HeldError) return "held";
					if (error instanceof RefusedError) return "refused";
					throw error;
				});
				assert.deepEqual(got, step.want, JSON.stringify(step));
			}
		});
	}
});
