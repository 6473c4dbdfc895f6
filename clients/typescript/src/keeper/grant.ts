// Prepares a new lease, session or task claim for its caller, before any keeper has it.
import type { Core } from "../call/core.js";
import { rejectionOf } from "../call/result.js";
import { RefusedError, UnavailableError } from "../values/errors.js";
import type { Fields } from "../values/fields.js";
import type { Problem } from "../values/problem.js";
import { renewAlone, type Subject } from "./subject.js";
import { deadlineOf } from "./timing.js";
import type { Validity } from "./validity.js";

/**
 * The caller receives a new lease with at least this fraction of its TTL left. The TTL counts from
 * when the request was sent, which may be long ago, so the lease may need to be renewed first.
 */
const MIN_INITIAL_FRACTION = 1 / 2;
const MAX_INITIAL_RENEWALS = 3;

/** The error codes for a renewal that arrives after expiry. */
const EXPIRED = new Set(["not_held", "not_claimant", "no_session"]);

/** The server's response that has granted a lease, and what the client knows of its request. */
export interface ReceivedGrant {
	readonly sent: number;
	/** A take-over with an existing lock key gets the stored TTL, which may be longer. */
	readonly requestedTTL: number;
	readonly fields: Fields;
}

/** Sets the times of a lease from its grant. Throws if the TTL is too short for the margin. */
export function recordGrant(core: Core, validity: Validity, grant: ReceivedGrant): void {
	const { sent, requestedTTL, fields } = grant;
	const { timing, what } = validity;
	timing.ttl = Math.min(requestedTTL, fields.ms("ttl"));
	timing.margin = core.settings.margin ?? Math.min(timing.ttl / 20, 500);
	const left = Math.min(fields.ms("expires_in"), timing.ttl);
	timing.validUntil = deadlineOf(sent, left, timing.margin);

	// A retry may fetch an older grant, whose first renewal is due that much sooner.
	timing.renewedAt = sent - (timing.ttl - left);

	if (timing.margin * 3 > timing.ttl) {
		const text =
			`${what}: a margin of ${timing.margin} ms exceeds a third of the ttl of ${timing.ttl} ms. ` +
			"Increase the ttl or reduce the margin.";
		throw new RefusedError("invalid_field", text);
	}
}

/** Returns whether a grant has too little of its TTL left for the caller. */
export function isLateGrant(core: Core, { timing }: Validity): boolean {
	return timing.validUntil - core.platform.now() < timing.ttl * MIN_INITIAL_FRACTION;
}

/**
 * Renews a grant until it is no longer late, or throws. The caller has not seen it yet, so that is
 * safe even after its deadline.
 */
export async function renewLateGrant(
	core: Core,
	validity: Validity,
	subject: Subject,
	signal: AbortSignal | undefined,
): Promise<void> {
	for (let tries = 0; isLateGrant(core, validity); tries++) {
		if (tries === MAX_INITIAL_RENEWALS) throw tooSlowError(validity);

		const uselessAfter = core.platform.now() + validity.timing.ttl;
		const result = await renewAlone(core, subject, { uselessAfter, signal });
		if (signal?.aborted) throw signal.reason;

		if (result.kind === "success") {
			const { sent, fields } = result;
			recordGrant(core, validity, { sent, requestedTTL: validity.timing.ttl, fields });
		}
		if (result.kind !== "rejected") continue;

		// The caller never received this lease, so its expiry is not a LeaseLostError.
		if (EXPIRED.has(result.problem.code)) throw tooSlowError(validity, result.problem);
		throw rejectionOf(validity.what, result.problem);
	}
}

function tooSlowError({ what, timing }: Validity, problem?: Problem): UnavailableError {
	const text = `${what}: the servers respond too slowly for a ttl of ${timing.ttl} ms. Increase the ttl.`;
	return new UnavailableError("unavailable", text, problem);
}
