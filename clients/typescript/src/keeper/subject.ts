import { call, type Caller } from "../call/call.js";
import type { Result } from "../call/result.js";
import { lockPath, sessionPath, taskPath } from "../values/values.js";

/** A lease, session or task claim on the server, as an element of `POST /v1/renew` names it. */
export type Subject =
	| { readonly lock: string; readonly key: string }
	| { readonly task: string; readonly key: string }
	| { readonly session: string };

export interface SingleRenewal {
	/** The renewal is retried until this time. */
	readonly uselessAfter: number;
	readonly signal: AbortSignal | undefined;
	/** Further fields of the request, such as a task's progress. */
	readonly fields?: object;
}

/** Renews through the subject's single route, for a caller that waits for the result. */
export function renewAlone(
	caller: Caller,
	subject: Subject,
	{ uselessAfter, signal, fields }: SingleRenewal,
): Promise<Result> {
	const retryTimeout = Math.max(uselessAfter - caller.platform.now(), 0);

	return call(
		caller,
		{
			method: "POST",
			path: `${pathOf(subject)}/renew`,
			body: { ...("key" in subject && { key: subject.key }), ...fields },
			uselessAfter,
			retryTimeout,
			authRetryTimeout: retryTimeout,
			lane: "renewal",
			needsLease: true,
			accept: (response) => response.number("expires_in") > 0,
		},
		signal,
	);
}

/** Returns the path of a lock, task or session. A session's path contains its secret ID. */
export function pathOf(subject: Subject): string {
	if ("session" in subject) return sessionPath(subject.session);
	return "task" in subject ? taskPath(subject.task) : lockPath(subject.lock);
}
