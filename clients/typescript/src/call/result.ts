// How a call ends, and the errors that the application gets for that.
import {
	DeadlockError,
	type DoubleDutchError,
	HeldError,
	LeaseLostError,
	RefusedError,
	UnavailableError,
	UnknownOutcomeError,
} from "../values/errors.js";
import type { Fields } from "../values/fields.js";
import { meansLost, messageOf, type Problem } from "../values/problem.js";
import { quote } from "../values/values.js";
import type { Endpoint } from "./endpoints.js";
import { QueueTimeoutError } from "./queue-wait.js";

interface SuccessOutcome {
	readonly kind: "success";
	readonly fields: Fields;
	/** When the successful attempt was passed to the transport, on the platform's clock. */
	readonly sent: number;
	readonly from: Endpoint;
}

interface RejectedOutcome {
	readonly kind: "rejected";
	readonly problem: Problem;
}

/** No definitive response arrived. */
interface NoneOutcome {
	readonly kind: "none";
	/** If `aborted`, this is the reason of the caller's signal. */
	readonly error: unknown;
	readonly aborted: boolean;
	/** The last error response that was retried, such as `unavailable`. */
	readonly problem: Problem | undefined;
}

export type Outcome = SuccessOutcome | RejectedOutcome | NoneOutcome;

/** The outcome of a call, and what its other attempts may have left behind. */
export type Result = Outcome & {
	/** An attempt other than the one that got the response may have taken effect, or still may. */
	readonly mayHaveApplied: boolean;
	/** An attempt has had to queue for a connection. */
	readonly wasQueued: boolean;
	/** Resolves when no attempt is in flight. */
	readonly attemptsEnded: Promise<unknown>;
};

/** The result of a successful call. */
export type Success = Extract<Result, { kind: "success" }>;

/** The result of any other call. */
export type Failure = Exclude<Result, Success>;

/**
 * Whether the server has given its verdict on the lock key, which then has no queue position. After
 * any other failure, the key may still hold or wait. Unlike `meansLost`, this includes `held`.
 *
 * A session checks `isStaleSequence` first: that can be a 409 too, but says nothing about the key.
 */
export function isVerdictOnKey(result: Result): boolean {
	if (result.kind !== "rejected") return false;

	const { status, code } = result.problem;
	// A 404 with any other code shows that the request was misrouted.
	if (status === 404) return ["not_held", "no_session", "no_task"].includes(code);
	// A grant that an operator has force-released keeps its lock until it is released.
	return status === 409 && code !== "" && code !== "broken";
}

/** Returns the error to throw for an unsuccessful call. `what` describes the operation. */
export function errorOf(what: string, result: Failure, readOnly = false): unknown {
	if (result.kind === "rejected") return rejectionOf(what, result.problem);
	if (result.aborted) return result.error;

	const why = result.error instanceof Error ? result.error.message : String(result.error);
	if (result.mayHaveApplied && !readOnly) {
		return new UnknownOutcomeError(
			"unknown",
			`${what}: the outcome is unknown: ${why}`,
			result.problem,
		);
	}

	const cause = result.error instanceof QueueTimeoutError ? why : `no server is available: ${why}`;
	return new UnavailableError("unavailable", `${what}: ${cause}`, result.problem);
}

/** Returns the error for a request that the server rejected. */
export function rejectionOf(what: string, problem: Problem): DoubleDutchError {
	const message = `${what}: ${messageOf(problem)}`;
	if (problem.code === "held") return new HeldError(`${what}: ${heldBy(problem)}`, problem);
	if (problem.code === "deadlock") return new DeadlockError(message, problem);
	if (meansLost(problem)) return new LeaseLostError(problem.code, message, problem);
	return new RefusedError(problem.code || "refused", message, problem);
}

function heldBy(problem: Problem): string {
	const { holder, holderCount, lock } = problem;
	if (!holder || problem.blockedBy) return messageOf(problem);

	const others = holderCount > 1 ? ` and ${String(holderCount - 1)} more` : "";
	const why = holder.metadata && ` (${holder.metadata.slice(0, 200)})`;
	return (
		`${lock ? quote(lock) : "it"} is held by ` +
		`${holder.owner || "an unnamed client"}${why}${others}.`
	);
}
