import {
	DeadlockError,
	type DoubleDutchError,
	HeldError,
	LeaseLostError,
	RefusedError,
	UnavailableError,
	UnknownOutcomeError,
} from "./errors.js";
import { Members } from "./members.js";
import { NoAnswer, type Platform, type Timer, type WireReply, type WireRequest } from "./platform.js";
import type { Endpoint, Pool, Standing } from "./pool.js";
import { fateOf, type Problem, problemOf, saysLost, sentenceOf } from "./problem.js";
import { onAbort } from "./signals.js";
import { explain, isHopeless, withHint } from "./trouble.js";
import { quote } from "./values.js";
import type { Waiting } from "./waiting.js";

/** An idempotent API request, which may be sent several times and to any endpoint. */
export interface Request {
	readonly method: "GET" | "POST" | "DELETE";
	readonly path: string;
	readonly body?: object;
	readonly headers?: Readonly<Record<string, string>>;
	/** For a long poll, how long the server may hold the request before it responds. */
	readonly answerIn?: number;
	/** When a response becomes useless. Attempts get shorter as this deadline approaches. */
	readonly until?: number;
	/** How long to keep retrying, in addition to `pollMs`. */
	readonly patience: number;
	/** The caller's wait for a lock, which also limits retries during an outage. */
	readonly waits?: Waiting;
	/** Throws if a successful response does not match the request. The attempt then fails. */
	readonly accept?: (members: Members) => void;
	/**
	 * Let attempts in flight finish if the call ends without success. See {@link Result.settled}.
	 */
	readonly lingers?: boolean;
	/** The page may be about to unload. */
	readonly last?: boolean;
}

/** The outcome of a call. */
export type Result = (
	| { readonly kind: "answer"; readonly members: Members; /** When the request was sent that was answered. */ readonly sent: number; readonly from: Endpoint }
	| { readonly kind: "refusal"; readonly problem: Problem }
	/**
	 * No definitive response arrived. If `aborted`, `error` is the reason of the caller's signal.
	 */
	| { readonly kind: "none"; readonly error: unknown; readonly ended: boolean; readonly problem: Problem | undefined }
) & {
	/** An attempt other than the one that got the response may have taken effect, or still may. */
	readonly unsure: boolean;
	/** Resolves when no attempt is in flight. */
	readonly settled: Promise<unknown>;
};

/** The outcome of a successful call. */
export type Answer = Extract<Result, { kind: "answer" }>;

/** The client state that a call needs. */
export interface Caller {
	readonly platform: Platform;
	readonly pool: Pool;
	/** How long to wait for one endpoint before also trying another. */
	readonly tryTimeout: number;
	wire(to: Endpoint, request: Request, leaves: () => void): WireRequest;
	debug(message: string): void;
}

const LEAST_TRY = 20;
/** How long an in-flight response may still take after the wait has expired. */
const LAST_ANSWER = 1_000;
export const LEAST_PAUSE = 10;

interface Attempt {
	readonly to: Endpoint;
	readonly sent: number;
	readonly abort: AbortController;
	/** The attempt has timed out, but a late response is still accepted. */
	stalled: boolean;
	/** Part of the request may have been sent. */
	out: boolean;
	ended: Promise<void>;
}

/**
 * Sends a request until there is a definitive response, the retry timeout expires, or `signal`
 * aborts. The promise never rejects.
 */
export function call(caller: Caller, request: Request, signal?: AbortSignal): Promise<Result> {
	return new Promise((resolve) => new Call(caller, request, signal, resolve).begin());
}

/**
 * The retry loop of one request.
 *
 * Attempts go to one endpoint after another. An attempt that times out stays open while the next
 * endpoint is tried (a hedged request), and the first definitive response wins. This is safe
 * because requests are idempotent.
 */
class Call {
	/** Attempts in flight, oldest first. */
	readonly #open: Attempt[] = [];
	#unsure = false;
	/** The latest error from each endpoint. */
	readonly #troubles = new Map<Endpoint, Error>();
	/** When to stop retrying. */
	#until = Infinity;
	#refusal: Problem | undefined;
	/** The endpoint to try when the timer fires, or `undefined` while an attempt is being timed. */
	#next: Endpoint | undefined;
	#timer: Timer | undefined;
	#enough: Timer | undefined;
	#over = false;
	/** Removes the abort listener. */
	#forget: (() => void) | undefined;

	constructor(
		readonly caller: Caller,
		readonly request: Request,
		readonly signal: AbortSignal | undefined,
		readonly resolve: (result: Result) => void,
	) {}

	begin(): void {
		if (this.signal?.aborted) {
			this.#aborted();
			return;
		}
		if (this.signal) this.#forget = onAbort(this.signal, this.#aborted);
		this.#until = this.#longestUntil();
		if (this.#until < Infinity) {
			this.#enough = this.caller.platform.after(this.#until - this.caller.platform.now(), () => {
				// An earlier error explains more than a final attempt that ran out of time.
				for (const { to } of this.#open) if (!this.#troubles.has(to)) this.#troubles.set(to, explain(to.base, new NoAnswer("", false, "late")));
				this.#giveUp(this.#trouble(), false);
			});
		}
		this.#plan();
	}

	/**
	 * Returns when to stop retrying. A limited wait shortens the call, but even a caller that does
	 * not wait gives a server time to respond.
	 */
	#longestUntil(): number {
		const { patience, answerIn = 0, waits } = this.request;
		const now = this.caller.platform.now();
		const patient = now + patience + answerIn;
		if (!waits || waits.until === Infinity) return patient;
		return Math.min(patient, Math.max(Math.max(waits.until, now) + LAST_ANSWER, waits.began + this.caller.tryTimeout));
	}

	/** Schedules the next attempt. If none is worthwhile, only the attempts in flight remain. */
	#plan(): void {
		const { platform, pool } = this.caller;
		const picked = pool.pick((e) => this.#standing(e));
		const { until } = this.request;
		const pause = until === undefined ? picked.pause : Math.min(picked.pause, Math.max(this.#left(until) / 8, LEAST_PAUSE));
		if (this.#isHopeless() || (pause > 0 && platform.now() + pause >= this.#askAgainUntil())) {
			this.#timer?.cancel();
			if (this.#open.length === 0) this.#giveUp(this.#trouble(), false);
			return;
		}
		this.#next = picked.to;
		this.#wait(pause);
	}

	#standing(e: Endpoint): Standing {
		if (this.#isAsked(e)) return "busy";
		return (this.request.waits?.until ?? Infinity) < Infinity && !this.#troubles.has(e) ? "fresh" : "usual";
	}

	#isAsked(e: Endpoint): boolean {
		return this.#open.some((attempt) => attempt.to === e);
	}

	/**
	 * Returns the time after which failed endpoints are not retried. Unreachable servers are
	 * retried only until the wait expires. A server that is reachable but temporarily unable to
	 * serve, as during an election, gets at least one attempt timeout.
	 */
	#askAgainUntil(): number {
		const { waits } = this.request;
		if (!waits) return Infinity;
		const isThere = [...this.#troubles.values()].some((error) => !(error instanceof NoAnswer && error.unsent));
		return isThere ? Math.max(waits.until, waits.began + this.caller.tryTimeout) : waits.until;
	}

	/**
	 * Returns whether every endpoint has a permanent error. Renewals, releases and endpoints that
	 * have responded before are retried regardless.
	 */
	#isHopeless(): boolean {
		if (this.request.until !== undefined) return false;
		return this.caller.pool.all().every((e) => {
			const why = this.#troubles.get(e);
			return !e.answered && why !== undefined && isHopeless(why);
		});
	}

	/** Combines the errors of all endpoints that were tried. */
	#trouble(): Error {
		const texts = new Set(this.caller.pool.all().flatMap((e) => this.#troubles.get(e)?.message ?? []));
		return new NoAnswer([...texts].join("; ") || "no server answered in time");
	}

	#wait(ms: number): void {
		this.#timer?.cancel();
		if (ms > 0) this.#timer = this.caller.platform.after(ms, this.#due);
		else this.#due();
	}

	readonly #due = (): void => {
		const to = this.#next;
		if (to) {
			this.#next = undefined;
			this.#launch(to);
			this.#wait((this.request.answerIn ?? 0) + this.#tryTimeout());
		} else {
			this.#stall();
			this.#plan();
		}
	};

	#left(until: number): number {
		return until - this.caller.platform.now();
	}

	#tryTimeout(): number {
		const { until } = this.request;
		const { tryTimeout, pool } = this.caller;
		const most = until === undefined ? tryTimeout : Math.min(tryTimeout, Math.max(this.#left(until) / 4, LEAST_TRY));
		// Leave time for the endpoints that have not been tried yet.
		const fresh = pool.all().filter((e) => !this.#isAsked(e) && !this.#troubles.has(e)).length;
		return Math.min(most, Math.max((this.#left(this.#until) - (this.request.answerIn ?? 0)) / (1 + fresh), LEAST_TRY));
	}

	#launch(to: Endpoint): void {
		const oldest = this.#open[0];
		if (oldest && this.#open.length >= Math.max(2, this.caller.pool.size)) {
			this.#drop(oldest);
			this.#unsure ||= oldest.out;
			oldest.abort.abort();
		}
		const attempt: Attempt = {
			to,
			sent: this.caller.platform.now(),
			abort: new AbortController(),
			stalled: false,
			out: false,
			ended: Promise.resolve(),
		};
		this.#open.push(attempt);
		attempt.ended = this.#try(attempt);
	}

	/** Marks the newest attempt as timed out, but leaves it open. */
	#stall(): void {
		const newest = this.#open.at(-1);
		if (!newest) return;
		newest.stalled = true;
		this.caller.pool.stalled(newest.to);
		this.caller.debug(`${newest.to.base} does not answer; another server is asked`);
		this.#troubles.set(newest.to, explain(newest.to.base, new NoAnswer("", false, "late")));
	}

	#drop(attempt: Attempt): void {
		this.#open.splice(this.#open.indexOf(attempt), 1);
	}

	async #try(attempt: Attempt): Promise<void> {
		const { caller, request } = this;
		try {
			const wire = caller.wire(attempt.to, request, () => (attempt.out = true));
			const reply = await caller.platform.send(wire, attempt.abort.signal);
			const answer = await read(reply, request, attempt.to.base);
			if (this.#isOpen(attempt)) this.#answered(attempt, answer);
		} catch (error) {
			if (this.#isOpen(attempt)) this.#failed(attempt, error);
		}
	}

	#isOpen(attempt: Attempt): boolean {
		return !this.#over && this.#open.includes(attempt);
	}

	#answered(attempt: Attempt, answer: Members | Problem): void {
		const { pool } = this.caller;
		this.#drop(attempt);
		if (answer instanceof Members) {
			if (!attempt.stalled) pool.ok(attempt.to);
			this.#end({ kind: "answer", members: answer, sent: attempt.sent, from: attempt.to });
			return;
		}
		const fate = fateOf(answer);
		if (fate === "decided") {
			pool.ok(attempt.to);
			this.#end({ kind: "refusal", problem: answer });
			return;
		}
		this.#refusal = answer;
		this.#unsure ||= fate === "not known";
		this.#goOn(attempt, new NoAnswer(`${attempt.to.base}: ${sentenceOf(answer)}`), answer.retryAfterMs);
	}

	#failed(attempt: Attempt, error: unknown): void {
		this.#drop(attempt);
		this.#unsure ||= attempt.out && !(error instanceof NoAnswer && error.unsent);
		this.#goOn(attempt, explain(attempt.to.base, error), 0);
	}

	#goOn(attempt: Attempt, why: Error, leaveAlone: number): void {
		this.#troubles.set(attempt.to, why);
		this.caller.pool.failed(attempt.to, leaveAlone);
		this.caller.debug(why.message);
		// While a newer attempt is in flight, the failure of an older one triggers no retry.
		const newest = this.#open.at(-1);
		if (!this.#next && (!newest || newest.stalled)) this.#plan();
	}

	readonly #aborted = (): void => {
		this.#giveUp(this.signal?.reason, true);
	};

	#giveUp(error: unknown, ended: boolean): void {
		this.#end({ kind: "none", error, ended, problem: this.#refusal });
	}

	#end(outcome: { kind: "answer"; members: Members; sent: number; from: Endpoint } | { kind: "refusal"; problem: Problem } | NoneOutcome): void {
		this.#over = true;
		this.#timer?.cancel();
		this.#enough?.cancel();
		this.#forget?.();
		const unsure = this.#unsure || this.#open.some((attempt) => attempt.out);
		for (const attempt of this.#open) {
			if (outcome.kind === "answer" || !this.request.lingers || !attempt.out) {
				attempt.abort.abort();
				continue;
			}
			const enough = this.caller.platform.after(LINGER, () => attempt.abort.abort());
			void attempt.ended.then(() => enough.cancel());
		}
		this.resolve({ ...outcome, unsure, settled: Promise.all(this.#open.map((attempt) => attempt.ended)) });
	}
}

interface NoneOutcome {
	readonly kind: "none";
	readonly error: unknown;
	readonly ended: boolean;
	readonly problem: Problem | undefined;
}

/** How long a lingering attempt may take to finish. */
const LINGER = 5_000;

async function read(reply: WireReply, request: Request, base: string): Promise<Members | Problem> {
	const text = await reply.text();
	if (reply.status < 200 || reply.status > 299) return withHint(base, problemOf(reply.status, reply.retryAfter, text), text);
	const members = Members.parse(text);
	request.accept?.(members);
	return members;
}

/** Returns the error to throw for an unsuccessful call. `what` describes the operation. */
export function faultOf(what: string, result: Exclude<Result, { kind: "answer" }>, harmless = false): unknown {
	if (result.kind === "refusal") return refusalOf(what, result.problem);
	if (result.ended) return result.error;
	const why = result.error instanceof Error ? result.error.message : String(result.error);
	if (result.unsure && !harmless) {
		return new UnknownOutcomeError("unknown", `${what}: no server said what came of it. The last trouble was: ${why}`, result.problem);
	}
	return new UnavailableError("unavailable", `${what}: no server could do it. The last trouble was: ${why}`, result.problem);
}

/** Returns the error for a request that the server rejected. */
export function refusalOf(what: string, problem: Problem): DoubleDutchError {
	const message = `${what}: ${sentenceOf(problem)}`;
	if (problem.code === "held") return new HeldError(`${what}: ${heldBy(problem)}`, problem);
	if (problem.code === "deadlock") return new DeadlockError(message, problem);
	if (saysLost(problem)) return new LeaseLostError(problem.code, message, problem);
	return new RefusedError(problem.code || "refused", message, problem);
}

function heldBy(problem: Problem): string {
	const { holder, holderCount, lock } = problem;
	if (!holder) return sentenceOf(problem);
	const others = holderCount > 1 ? ` and ${String(holderCount - 1)} more` : "";
	const why = holder.metadata && ` (${holder.metadata.slice(0, 200)})`;
	return `${lock ? quote(lock) : "it"} is held by ${holder.owner || "a client without a name"}${why}${others}.`;
}
