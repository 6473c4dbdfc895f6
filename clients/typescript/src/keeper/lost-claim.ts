// Keeps a task's retry from starting beside a function that has lost its claim, but still runs.
//
// For example, a claim has a TTL of 30 s, and the servers are down for a minute. The client reports
// the claim as lost after 29 s, but the function is in a call that ignores its signal. The servers'
// clock has stopped in the outage, so they still have the claim when they return. Without further
// renewals, it would expire some seconds later, and another replica would start the task again.
import type { Caller } from "../call/call.js";
import { meansLost } from "../values/problem.js";
import { renewal, type Subject } from "./renewal.js";

/**
 * Renews a claim that has expired on the client. Resolves when the server says that the claim has
 * ended, at `holdEnd`, or after `signal` aborts. The claim stays lost for the application.
 */
export async function renewLostClaim(
	caller: Caller,
	subject: Subject,
	{ ttl, holdEnd }: { readonly ttl: number; readonly holdEnd: number },
	signal: AbortSignal,
): Promise<void> {
	const { platform } = caller;

	while (!signal.aborted && platform.now() < holdEnd) {
		const uselessAfter = Math.min(platform.now() + ttl, holdEnd);
		const result = await renewal(caller, subject, { uselessAfter, signal });
		if (result.kind === "rejected" && meansLost(result.problem)) return;

		const pause = result.kind === "success" ? ttl / 3 : ttl / 8;
		await new Promise<void>((resolve) => void platform.after(pause, resolve, true));
	}
}
