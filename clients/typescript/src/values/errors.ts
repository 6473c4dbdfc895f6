import type { Blocker, Holder, WaitStep } from "./info.js";
import type { Problem } from "./problem.js";

/**
 * Base class of the client's errors. If your own `AbortSignal` aborts a call, its reason is thrown
 * instead.
 */
export class DoubleDutchError extends Error {
	override readonly name: string = "DoubleDutchError";
	/**
	 * A machine-readable error code. For a server error it is the server's code, such as `"held"`
	 * or `"broken"`. The meaning of a code never changes, but new codes may be added.
	 */
	readonly code: string;
	/** The server's error response, if any. */
	readonly problem: Problem | undefined;

	constructor(code: string, message: string, problem?: Problem, cause?: unknown) {
		super(message, cause === undefined ? undefined : { cause });
		this.code = code;
		this.problem = problem;
	}
}

/** The lock is not available and the wait has expired. You neither hold it nor wait for it. */
export class HeldError extends DoubleDutchError {
	override readonly name = "HeldError";
	/** The first holder, or `undefined` if the server reported none. */
	readonly holder: Holder | undefined;
	/** What is in the way because of a subtree lock, if anything. */
	readonly blockedBy: Blocker | undefined;

	constructor(message: string, problem?: Problem) {
		super(problem?.code ?? "held", message, problem);
		this.holder = problem?.holder;
		this.blockedBy = problem?.blockedBy;
	}
}

/**
 * The lease has ended or can no longer be confirmed: it was not renewed in time (code
 * `lease_expired`), it reached its maximum holding time (`max_hold`), an operator broke it
 * (`broken`), a failed handover may have taken effect (`handover_unconfirmed`), or its session
 * ended. Stop using the protected resource.
 */
export class LeaseLostError extends DoubleDutchError {
	override readonly name = "LeaseLostError";
}

/** The abort reason of `lease.signal` after you release the lease (code `lease_released`). */
export class LeaseReleasedError extends DoubleDutchError {
	override readonly name = "LeaseReleasedError";
}

/** Waiting would deadlock the session. Release its locks and retry, or use `lockAll`. */
export class DeadlockError extends DoubleDutchError {
	override readonly name = "DeadlockError";
	/** The cycle of sessions that wait for each other. */
	readonly cycle: readonly WaitStep[];

	constructor(message: string, problem?: Problem) {
		super(problem?.code ?? "deadlock", message, problem);
		this.cycle = problem?.cycle ?? [];
	}
}

/** No server could process the request, and it had no effect. Retry later. */
export class UnavailableError extends DoubleDutchError {
	override readonly name: string = "UnavailableError";
}

/**
 * No server reported the outcome of the request, so it may have taken effect. A failed acquire is
 * released in the background. At worst, the lock stays held until its TTL expires.
 */
export class UnknownOutcomeError extends UnavailableError {
	override readonly name = "UnknownOutcomeError";
}

/**
 * The request is invalid, for example because of its name, a value, the API key, or a `slots` value
 * that differs from other clients'. Retrying does not help.
 */
export class RefusedError extends DoubleDutchError {
	override readonly name = "RefusedError";
}

/** The client was closed (code `client_closed`). */
export class ClosedError extends DoubleDutchError {
	override readonly name = "ClosedError";
}

/** The wait expired while another client was running the task, or before its next attempt. */
export class TaskBusyError extends DoubleDutchError {
	override readonly name = "TaskBusyError";
}

/** The task has no attempts left. The message includes the error of the last attempt. */
export class TaskFailedError extends DoubleDutchError {
	override readonly name = "TaskFailedError";
}

/** The outcome of an at-most-once task is unknown. An operator must check and settle it. */
export class TaskUnsettledError extends DoubleDutchError {
	override readonly name = "TaskUnsettledError";
}

/** The task is done, but its result was not stored because it exceeds 16 KiB or is not JSON. */
export class ResultNotKeptError extends DoubleDutchError {
	override readonly name = "ResultNotKeptError";
}

/** Throw this in an at-most-once task to say that it had no effect and may be retried. */
export class NotDoneError extends Error {
	override readonly name = "NotDoneError";
}

/** Returns the error for an invalid argument or setting, with the code that a server would use. */
export function invalid(code: "invalid_name" | "invalid_field", message: string): RefusedError {
	return new RefusedError(code, message);
}
