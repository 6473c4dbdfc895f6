import type { Lease } from "../src/locks/lease.js";

/** Resolves when the lease has been renewed, which shows as an increase in its remaining time. */
export async function renewed(lease: Lease): Promise<void> {
	for (let before = Infinity, now = lease.remainingMs; now <= before; now = lease.remainingMs) {
		lease.check();
		before = now;
		await new Promise((resolve) => setTimeout(resolve, 10));
	}
}
