import { describeBody, dispositionOf, messageOf, type Problem } from "../values/problem.js";
import { TransportError, type WireReply } from "./platform.js";

/**
 * Describes a failed attempt with its cause and fix. It names only the base URL, because the path
 * may contain a secret.
 */
export function describeFailure(base: string, error: unknown): TransportError {
	const text = error instanceof Error ? error.message : String(error);
	if (!(error instanceof TransportError)) return new TransportError(`${base}: ${text}`);

	switch (error.kind) {
		case "late":
			return new TransportError(`timed out waiting for ${base}`, error.unsent, error.kind);
		case "closed":
			return new TransportError(`cannot reach ${base}: is the server running?`, true, error.kind);
		case "certificate":
			return new TransportError(
				`cannot verify the certificate of ${base}: ${text}`,
				true,
				error.kind,
			);
		case "client certificate":
			return new TransportError(
				`${base} rejected the client certificate: ${text}`,
				true,
				error.kind,
			);
		case "plain":
			return new TransportError(
				"the server does not use HTTPS: " +
					`change the address to ${base.replace(/^https:/, "http:")}`,
				true,
				error.kind,
			);
		case "secure":
			return new TransportError(tlsHint(base), true, error.kind);
		case "http2":
			return new TransportError(
				`${base} accepts only HTTP/2: enable HTTP/1.1 on that endpoint`,
				true,
				error.kind,
			);
		case "foreign":
			return new TransportError(
				`${base} responded with ${text}, which is not from DoubleDutch`,
				false,
				error.kind,
			);
		case "misrouted":
			return error;
		case undefined:
			return new TransportError(
				error.unsent ? `cannot reach ${base}: ${text}` : `lost the connection to ${base}: ${text}`,
				error.unsent,
			);
	}
}

/** Whether the error means that the address is wrong, unless the client has made contact before. */
export function isPermanent(error: Error): boolean {
	return (
		error instanceof TransportError &&
		["certificate", "client certificate", "plain", "secure", "http2", "misrouted"].includes(
			error.kind ?? "",
		)
	);
}

/** Whether the server rejected the client certificate, which only an accepted operation retries. */
export function isCertificateRejection(error: Error | undefined): boolean {
	return error instanceof TransportError && error.kind === "client certificate";
}

/** Returns the failure of an attempt that got an error response and may be retried. */
export function failureOf(base: string, problem: Problem): TransportError {
	return new TransportError(
		`${base}: ${messageOf(problem)}`,
		false,
		dispositionOf(problem) === "foreign" ? "misrouted" : undefined,
	);
}

/** Returns the error for a 2xx response that is not from DoubleDutch. */
export function foreignResponse(reply: WireReply, body: string): TransportError {
	return new TransportError(
		`status ${reply.status} and ${describeBody(reply, body)}`,
		false,
		"foreign",
	);
}

/** Adds the likely fix to a 401, and to the 400 for a plain HTTP request to an HTTPS port. */
export function withHint(base: string, problem: Problem, body: string, authHint: string): Problem {
	if (problem.status === 401 && authHint) {
		return { ...problem, detail: `${messageOf(problem)} ${authHint}` };
	}

	const needsTLS =
		problem.code === "" &&
		problem.status === 400 &&
		base.startsWith("http:") &&
		body.includes("HTTPS");
	return needsTLS ? { ...problem, detail: tlsHint(base) } : problem;
}

function tlsHint(base: string): string {
	return `the server uses HTTPS: change the address to ${base.replace(/^http:/, "https:")}`;
}
