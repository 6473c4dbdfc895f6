// Builds and sends one `POST /v1/renew`, and reads its response. It does not go through `call`: a
// retry would repeat leases that have since been released, renewed or lost.
import type { Caller, Message } from "../call/call.js";
import type { Endpoint } from "../call/endpoints.js";
import {
	describeFailure,
	failureOf,
	foreignResponse,
	withHint,
} from "../transport/connection-errors.js";
import { Abort, TransportError, type WireReply } from "../transport/platform.js";
import { Fields } from "../values/fields.js";
import { dispositionOf, meansLost, type Problem, problemOf } from "../values/problem.js";
import type { News } from "./renewable.js";
import type { Schedule } from "./schedule.js";

export const RENEW_PATH = "/v1/renew";

/** Half of the bytes that a server accepts. That is also fewer than its 1,000 elements. */
const MAX_BODY = 32 << 10;
const EMPTY_BODY = '{"renewals":[]}';

/** Why a request has no results. That says nothing about any lease, whatever its code is. */
export interface RequestFailure {
	readonly error: TransportError;
	/** The error response, if there was one. */
	readonly problem?: Problem;
}

/** Divides the leases among requests, the most urgent ones first. */
export function splitByBodySize(due: Schedule[]): Schedule[][] {
	const parts: Schedule[][] = [];
	let part: Schedule[] = [];
	let size = Infinity;

	for (const schedule of due.sort((a, b) => a.timeLeft - b.timeLeft)) {
		if (size + schedule.size > MAX_BODY) {
			part = [];
			parts.push(part);
			size = EMPTY_BODY.length;
		}
		part.push(schedule);
		size += schedule.size;
	}
	return parts;
}

/** One attempt to renew some leases at one node. */
export class RenewRequest {
	readonly #caller: Caller;
	/** In the order of the body. */
	readonly schedules: readonly Schedule[];
	readonly to: Endpoint;
	readonly sent: number;
	readonly #abort = new Abort();
	/** It has got a connection, and the server may have received it. */
	mayHaveArrived = false;

	constructor(caller: Caller, schedules: readonly Schedule[], to: Endpoint, sent: number) {
		this.#caller = caller;
		this.schedules = schedules;
		this.to = to;
		this.sent = sent;
	}

	/** Resolves to one result for each lease, or to a failure. It may never settle after an abort. */
	send(isBackground: boolean): Promise<Fields[] | RequestFailure> {
		return new Promise((resolve) => {
			const start = () => resolve(this.#exchange(isBackground));
			const ticket = this.#caller.platform.enqueue?.(this.to.base, "renewal", start);
			if (ticket) this.#abort.addEventListener("abort", () => ticket.cancel());
			else start();
		});
	}

	/** Ends the request, which closes its connection. */
	abort(): void {
		this.#abort.abort();
	}

	timeout(): RequestFailure {
		return { error: describeFailure(this.to.base, new TransportError("", false, "late")) };
	}

	async #exchange(isBackground: boolean): Promise<Fields[] | RequestFailure> {
		const message: Message = {
			method: "POST",
			path: RENEW_PATH,
			body: { renewals: this.schedules.map(({ lease }) => lease.subject) },
			needsLease: true,
			findsLease: (body) => resultsOf(body).some(isSuccess),
			isBackground,
		};

		try {
			const reply = await this.#caller.send(this.to, message, this.#abort, () => {
				this.mayHaveArrived = true;
			});
			return this.#read(reply, await reply.text());
		} catch (error) {
			return { error: describeFailure(this.to.base, error) };
		}
	}

	#read(reply: WireReply, body: string): Fields[] | RequestFailure {
		const { base } = this.to;
		if (reply.status < 200 || reply.status > 299) {
			const problem = withHint(base, problemOf(reply, body), body, this.#caller.authHint);
			return { error: failureOf(base, problem), problem };
		}

		const results = resultsOf(body);
		if (results.length === this.schedules.length) return results;
		return { error: describeFailure(base, foreignResponse(reply, body)) };
	}

	/** Returns what a lease's own result says about it. */
	newsOf(result: Fields, received: number): News {
		const { sent } = this;
		if (isSuccess(result)) return { kind: "renewed", sent, received, response: result.raw };

		const status = result.number("status");
		const head = { status, contentType: "application/json", retryAfter: null };
		const problem = problemOf(head, JSON.stringify(result.raw));
		if (meansLost(problem)) return { kind: "lost", problem };
		return { kind: "failed", sent, why: failureOf(this.to.base, problem).message, isTimeout: false };
	}
}

function resultsOf(body: string): Fields[] {
	return Fields.parse(body)?.objects("results") ?? [];
}

function isSuccess(result: Fields): boolean {
	return result.number("status") === 200 && result.number("expires_in") > 0;
}

/** Whether the node has responded that it cannot serve the request for now. */
export function isTemporary({ problem }: RequestFailure): boolean {
	return problem !== undefined && dispositionOf(problem).startsWith("temporary");
}

/** Whether the response suggests that a server or a proxy does not serve the route at all. */
export function rejectsRoute({ error, problem }: RequestFailure): boolean {
	if (!problem) return error.kind === "foreign";
	return ["final", "foreign"].includes(dispositionOf(problem));
}
