import type { Request } from "../call/call.js";
import type { ReleaseRequest } from "../call/core.js";
import { errorOf, rejectionOf, type Result } from "../call/result.js";
import { Renewal } from "../keeper/renewal.js";
import type { RenewingCore } from "../keeper/renewing-core.js";
import { renewAlone } from "../keeper/subject.js";
import { DEFAULT_TTL } from "../locks/acquire.js";
import { Kept, releaseRequest } from "../locks/lease.js";
import { type Fields, having } from "../values/fields.js";
import { type Slot, slotOf } from "../values/info.js";
import { meansLost } from "../values/problem.js";
import { quote, taskPath } from "../values/values.js";
import { Heard } from "./heard.js";
import { clip } from "./outcome.js";

/**
 * How long the report of a success is retried by default. The servers' clock stops in their outage,
 * so they accept the report long after the claim has expired here, and the work need not run again.
 */
const SUCCESS_RETRY_TIMEOUT = 600_000;

/** The function of a task. */
export type Work = (claim: Claim, signal: AbortSignal) => unknown;

export const hasStatus = having("status");

/** A task claim: the exclusive right to run one attempt. It is renewed in the background. */
export class Claim extends Kept {
	readonly name: string;
	/** The fencing token of this attempt, higher than that of every earlier attempt. */
	readonly token: number;
	/** The number of this attempt within the run, starting at 1. */
	readonly attempt: number;
	/** The error of the previous attempt, if there was one. */
	readonly lastError: string;
	/** The period of this scheduled run. */
	readonly slot: Slot | undefined;
	readonly #key: string;
	/** The caller has supplied the key, and may resume the claim in another page. */
	readonly #isCallersKey: boolean;
	/** Unset until the function starts, so that the client's own checks before that do not count. */
	#heard: Heard | undefined;
	#hasSucceeded = false;
	#isReporting = false;

	/** @internal */
	constructor(core: RenewingCore, name: string, key: string, fields: Fields, isCallersKey: boolean) {
		super(core, new Renewal(core, describeTask(name), { task: name, key }));

		const slot = fields.object("slot");
		this.name = name;
		this.token = fields.number("token");
		this.attempt = fields.number("attempt");
		this.lastError = fields.text("error");
		this.slot = slot && slotOf(slot);
		this.#key = key;
		this.#isCallersKey = isCallersKey;
	}

	/** The claim's secret key. Anyone who has it can renew, complete and fail the claim. */
	get key(): string {
		return this.#key;
	}

	override get signal(): AbortSignal {
		this.#heard?.addSignal(super.signal);
		return super.signal;
	}

	override get held(): boolean {
		return this.#showEnd() === undefined;
	}

	override get remainingMs(): number {
		const left = super.remainingMs;
		if (left === 0) this.#showEnd();
		return left;
	}

	override check(): void {
		const reason = this.#showEnd();
		if (reason) throw reason;
	}

	/** Returns why the claim has ended, if it has, and records that the function learns of that. */
	#showEnd(): Error | undefined {
		const reason = this.validity.detectEnd();
		this.#heard?.addEnd(reason);
		return reason;
	}

	/** Whether the function has succeeded, even if the report of that has failed. @internal */
	get hasSucceeded(): boolean {
		return this.#hasSucceeded;
	}

	/**
	 * Calls the function with a signal that aborts with `source`. Throws if the function does, or if it
	 * returns after it has heard a request to stop.
	 *
	 * @internal
	 */
	async perform(work: Work, source: AbortSignal): Promise<unknown> {
		const heard = new Heard();
		const signal = heard.signalFor(work, source, () => this.validity.detectEnd());
		this.#heard = heard;
		this.renewal.beginWork();

		const result = await work(this, signal);
		heard.throwIfToldToStop();
		this.#hasSucceeded = true;
		return result;
	}

	/**
	 * Publishes a progress message, and renews the claim. It truncates the text to 16 KiB, and
	 * replaces control characters other than tabs and line breaks with spaces.
	 *
	 * If the report had to be retried, a delayed copy of it can overwrite a newer message.
	 *
	 * Throws a `LeaseLostError` if the claim is lost, and an `UnavailableError` if no server responds.
	 */
	async progress(text: string): Promise<void> {
		this.check();

		const result = await renewAlone(this.core, this.renewal.registration.subject, {
			uselessAfter: this.validity.timing.validUntil,
			signal: super.signal,
			fields: { progress: clip(text) },
		});

		// Once the final report has begun, it may be what ended the claim. Only its response tells.
		if (result.kind === "rejected" && meansLost(result.problem) && !this.#isReporting) {
			this.renewal.finish(rejectionOf(`${describeTask(this.name)} is lost`, result.problem));
		}
		if (result.kind !== "success") {
			this.#showEnd();
			throw errorOf(`report the progress of ${describeTask(this.name)}`, result);
		}

		this.renewal.extend(result.sent, result.fields);
	}

	/**
	 * Tells the server that the work of a reserved claim starts, which uses up an attempt. It retries
	 * while the claim is valid. If it throws, the work must not start.
	 *
	 * @internal
	 */
	async start(signal: AbortSignal | undefined): Promise<void> {
		const both = this.signalWith(signal);
		try {
			for (;;) {
				both.signal.throwIfAborted();
				const result = await renewAlone(this.core, this.renewal.registration.subject, {
					uselessAfter: this.validity.timing.validUntil,
					signal: both.signal,
					fields: { start: true },
				});

				if (result.kind === "rejected") throw errorOf(describeTask(this.name), result);
				if (result.kind === "success") {
					this.renewal.extend(result.sent, result.fields);
					return;
				}
			}
		} finally {
			both.dispose();
		}
	}

	/**
	 * Reports a success. Once `stop` has aborted, it is retried only for as long as a failure is.
	 *
	 * @internal
	 */
	complete(result: string, stop: AbortSignal | undefined): Promise<Result> {
		const usual = this.#usualRetryTimeout();
		const { retryTimeout, retryTimeoutIsExplicit } = this.core.settings;
		const isLimited = retryTimeoutIsExplicit && retryTimeout < Infinity;

		const limits = {
			retryTimeout: isLimited ? usual : Math.max(usual, SUCCESS_RETRY_TIMEOUT),
			certificateDeadline: this.core.platform.now() + usual,
			...(stop && { whenStopped: { signal: stop, retryTimeout: usual } }),
		};
		return this.#report("complete", { result }, limits);
	}

	/** Reports a failure. @internal */
	fail(fields: { readonly error: string; readonly unknown?: true }): Promise<Result> {
		return this.#report("fail", fields, { retryTimeout: this.#usualRetryTimeout() });
	}

	/** Even a client that retries for ever gives up a report, because its claim is still renewed. */
	#usualRetryTimeout(): number {
		const { ttl } = this.validity.timing;
		const { retryTimeout } = this.core.retryPolicy(ttl);
		return retryTimeout < Infinity ? retryTimeout : Math.max(ttl, DEFAULT_TTL);
	}

	/**
	 * Reports the outcome of the attempt. Renewal continues meanwhile. A rejected credential is
	 * retried for one TTL, in case it is being rotated.
	 */
	async #report(
		verb: "complete" | "fail",
		fields: object,
		limits: Pick<Request, "retryTimeout" | "whenStopped" | "certificateDeadline">,
	): Promise<Result> {
		const request: ReleaseRequest = {
			method: "POST",
			path: `${taskPath(this.name)}/${verb}`,
			body: { key: this.#key, ...fields },
			needsLease: true,
			accept: hasStatus,
		};

		this.renewal.beginReport();
		this.#isReporting = true;
		const unregister = this.core.sendReportAtShutdown(request);
		try {
			const authRetryTimeout = this.validity.timing.ttl;
			return await this.core.call({ ...request, ...limits, authRetryTimeout, lane: "release" });
		} finally {
			unregister();
		}
	}

	/** @internal */
	protected override needsRelease(): boolean {
		return false; // the application has no way to release a claim
	}

	/** Gives up the claim of a page that is closing. The attempt then counts as lost. @internal */
	protected override onOrderlyExit(): void {
		if (this.#isCallersKey) return;
		if (this.#isReporting) return; // the release could overtake the report

		this.renewal.release();
		void this.core.sendRelease({ ...releaseClaimRequest(this.#key), atUnload: true });
	}
}

/** Builds the request that releases a queue position, or a claim, which then counts as lost. */
export function releaseClaimRequest(key: string): ReleaseRequest {
	return releaseRequest("/v1/holds", key);
}

export function describeTask(name: string): string {
	return `task ${quote(name)}`;
}
