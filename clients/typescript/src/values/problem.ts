import { Fields } from "./fields.js";
import {
	type Blocker,
	blockerOf,
	type Holder,
	holderOf,
	type WaitStep,
	waitStepOf,
} from "./info.js";

/** An error response (RFC 9457 problem document). */
export interface Problem {
	/** The HTTP status. */
	readonly status: number;
	/** The machine-readable error code; empty if the response is not from DoubleDutch. */
	readonly code: string;
	readonly title: string;
	/** A human-readable description of this occurrence. */
	readonly detail: string;
	/** The field, parameter or header that is invalid. */
	readonly field: string;
	/** In a multi-lock request, the lock that is not available, if known. */
	readonly lock: string;
	readonly holder: Holder | undefined;
	readonly holderCount: number;
	readonly queueLength: number;
	/** The remaining lock delay. */
	readonly blockedForMs: number;
	/** For code `held`: what is in the way because of a subtree lock, if anything. */
	readonly blockedBy?: Blocker | undefined;
	/** An estimate based on earlier leases; 0 if there is none. */
	readonly expectedWaitMs: number;
	/** For code `deadlock`: the cycle of sessions that wait for each other. */
	readonly cycle: readonly WaitStep[];
	/** For code `broken`: the owner who broke the lock. */
	readonly by: string;
	/** For code `broken`: the reason that was given. */
	readonly reason: string;
	/** The delay from the `Retry-After` header; 0 if there is none. */
	readonly retryAfterMs: number;
	/** For code `not_claimant`: whether the task has a record. @internal */
	readonly hasTask?: boolean;
}

/** The status and the headers of an HTTP response. */
export interface ResponseHead {
	readonly status: number;
	/** The `Content-Type` header, or an empty string. */
	readonly contentType: string;
	/** The `Retry-After` header. */
	readonly retryAfter: string | null;
}

/** The longest `Retry-After` delay that a problem reports. */
const MAX_RETRY_AFTER = 30_000;

/** Summarizes a response body that is not from DoubleDutch, such as a proxy's error page. */
export function describeBody({ status, contentType }: ResponseHead, body: string): string {
	const [, title] = /<title[^<>]*>([^<]{1,200})/i.exec(body.slice(0, 4096)) ?? [];
	if (title) return `a page titled ${JSON.stringify(title.trim().replace(/\s+/g, " "))}`;

	const [type = ""] = contentType.split(";");
	const [line] = body.trim().split("\n", 1);
	// Other bodies are not quoted, because they could echo a lock key into the application's log.
	if (status >= 300 && type === "text/plain" && line) {
		return `the text ${JSON.stringify(line.slice(0, 200))}`;
	}
	return type ? `content of type ${type}` : "no content type";
}

/** Parses an error response. If it is not from DoubleDutch, `detail` describes what it is. */
export function problemOf(reply: ResponseHead, body: string): Problem {
	const { status, retryAfter } = reply;
	const fields = Fields.parse(body) ?? new Fields(undefined);
	const holder = fields.object("holder");

	return {
		status,
		code: fields.text("code"),
		title: fields.text("title"),
		detail: fields.text("code") ? fields.text("detail") : foreignDetail(reply, body),
		field: fields.text("field"),
		lock: fields.text("name"),
		holder: holder && holderOf(holder),
		holderCount: fields.number("holder_count"),
		queueLength: fields.number("queue_length"),
		blockedForMs: fields.ms("blocked_for"),
		blockedBy: blockerOf(fields),
		expectedWaitMs: fields.ms("expected_wait"),
		cycle: fields.objects("cycle").map(waitStepOf),
		by: fields.text("by"),
		reason: fields.text("reason"),
		retryAfterMs: /^\d{1,5}$/.test(retryAfter ?? "")
			? Math.min(Number(retryAfter) * 1000, MAX_RETRY_AFTER)
			: 0,
		hasTask: fields.has("task"),
	};
}

function foreignDetail(reply: ResponseHead, body: string): string {
	// Browsers report a redirect as status 0.
	if (reply.status === 0 || (reply.status >= 300 && reply.status < 400)) {
		return (
			"The address redirects elsewhere, and the client does not follow redirects. " +
			"Use the server's own address."
		);
	}
	return `The server responded with status ${reply.status} and ${describeBody(reply, body)}.`;
}

/** Returns a one-sentence error message for a problem. */
export function messageOf(problem: Problem): string {
	return (
		problem.detail ||
		problem.title ||
		`The server responded with status ${problem.status} (${problem.code}).`
	);
}

/**
 * The class of an error response, as docs/contribute/client-rules.md defines it. Here the
 * temporary ones are divided by whether the request may have taken effect.
 */
export type Disposition =
	/** The request had no effect and may be retried. */
	| "temporary, no effect"
	/** The request may have taken effect and may be retried. */
	| "temporary, may have applied"
	/** The server rejected the credential, which may be in the middle of a rotation. */
	| "denied"
	/** Something else responded: the address is wrong, or a proxy has no route for the moment. */
	| "foreign"
	/** The rejection is definitive, so a retry would get the same response. */
	| "final";

const WITHOUT_EFFECT = new Set([
	"unavailable",
	"overloaded",
	"disk_full",
	"slot_passed",
	"body_timeout",
	"too_much_text",
	"share_used",
	"too_fast",
	"cancelled", // the queue position is gone, or a later attempt has taken it over
]);

export function dispositionOf(problem: Problem): Disposition {
	if (WITHOUT_EFFECT.has(problem.code) || problem.code.startsWith("too_many_")) {
		return "temporary, no effect";
	}
	if (problem.code === "unknown" || problem.code === "internal") {
		return "temporary, may have applied";
	}

	// A proxy's response, or an error code that is newer than this client.
	if (
		(problem.status >= 500 && problem.status !== 501) ||
		[408, 425, 429].includes(problem.status)
	) {
		return "temporary, may have applied";
	}

	if (problem.code === "unauthorized" || problem.code === "forbidden") return "denied";
	const isTooLarge = [413, 414, 431].includes(problem.status);
	return problem.code !== "" || isTooLarge ? "final" : "foreign";
}

const LOST = new Set(["not_held", "broken", "key_spent", "no_session", "not_claimant"]);

/** Whether the problem means that the lease is no longer held. */
export function meansLost(problem: Problem): boolean {
	return LOST.has(problem.code);
}
