import { call, type Caller } from "../call/call.js";
import type { Result } from "../call/result.js";

/** A lease, session or task claim on the server. It is plain data, which another thread can use. */
export interface Subject {
	readonly kind: "lease" | "session" | "claim";
	/** The path of the lock, session or task. A session's path contains its secret ID. */
	readonly path: string;
	/** The lock key. A session has none. */
	readonly key?: string;
	/** The fencing token of a lease, by which its session lists it. */
	readonly token?: number;
}

export interface RenewalOptions {
	/** The renewal is retried until this time. */
	readonly uselessAfter: number;
	readonly signal: AbortSignal | undefined;
	/** Further fields of the request, such as a task's progress. */
	readonly fields?: object;
	/** Receives the reason for each failed attempt. */
	readonly onFailure?: (why: string) => void;
	/** Lets the attempts in flight finish after `signal` has aborted, and ignores their responses. */
	readonly lingers?: boolean;
}

/** Sends a renewal for a lease, session or task claim. */
export function renewal(
	caller: Caller,
	subject: Subject,
	options: RenewalOptions,
): Promise<Result> {
	const { uselessAfter, signal, fields, onFailure, lingers = false } = options;
	const retryTimeout = Math.max(uselessAfter - caller.platform.now(), 0);

	return call(
		caller,
		{
			method: "POST",
			path: `${subject.path}/renew`,
			body: { key: subject.key, ...fields },
			uselessAfter,
			retryTimeout,
			authRetryTimeout: retryTimeout,
			lane: "renewal",
			needsLease: true,
			lingers,
			accept: (response) => response.number("expires_in") > 0,
			...(onFailure && { onFailure }),
		},
		signal,
	);
}
