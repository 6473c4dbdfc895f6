import { DEFAULT_TTL, MAX_RESTARTS, placeOf } from "../locks/acquire.js";
import type { Request } from "../call/call.js";
import type { Core, ReleaseRequest } from "../call/core.js";
import {
	DoubleDutchError,
	invalid,
	NotDoneError,
	ResultNotKeptError,
	TaskBusyError,
	TaskFailedError,
	TaskUnsettledError,
	UnknownOutcomeError,
} from "../values/errors.js";
import { Heard } from "./heard.js";
import { type Slot, slotOf, taskInfoOf } from "../values/info.js";
import { Renewer } from "../keeper/renewer.js";
import { Kept, releaseRequest } from "../locks/lease.js";
import { type Fields, having } from "../values/fields.js";
import {
	checkedKey,
	maxHoldOf,
	type OwnerOptions,
	type TTLOptions,
	type WaitOptions,
} from "../values/options.js";
import { meansLost } from "../values/problem.js";
import { renewal, type Subject } from "../keeper/renewal.js";
import { errorOf, type Failure, isVerdictOnKey, rejectionOf, type Result } from "../call/result.js";
import { either } from "../values/signals.js";
import { checkSpelling } from "../values/spelling.js";
import { summaryOf } from "../values/thrown.js";
import { checkName, type Duration, makeKey, milliseconds, quote, shown } from "../values/values.js";
import { Waiting } from "../call/waiting.js";

/** When a task is due: once only, or once per scheduled time. */
export type Schedule =
	| { readonly every?: undefined; readonly cron?: undefined; readonly zone?: undefined }
	| {
			/** Runs once in each period of this length, counted from the Unix epoch. */
			readonly every: Duration;
			readonly cron?: undefined;
			readonly zone?: undefined;
	  }
	| {
			readonly every?: undefined;
			/**
			 * Runs once for each time that a five-field cron expression matches. Not allowed with
			 * `every`.
			 */
			readonly cron: string;
			/** The time zone of `cron`, such as `"Europe/Zurich"`. Default: UTC. */
			readonly zone?: string;
	  };

/** The options of `once`. */
export type OnceOptions = OwnerOptions &
	TTLOptions &
	WaitOptions &
	Schedule & {
		/** Cancels the wait and, once the task is running, aborts the signal passed to it. */
		readonly signal?: AbortSignal;
		/** How long the record is retained. After that, the task runs again. Default: forever. */
		readonly keep?: Duration;
		/** The maximum number of attempts across all machines, including those that were lost. */
		readonly maxAttempts?: number;
		/** The minimum time between a failed or lost attempt and the next one. */
		readonly retryDelay?: Duration;
		/**
		 * For work that is better skipped than repeated. If the claim is lost or the function
		 * throws, the task is not retried until an operator settles it. Throw a `NotDoneError` to
		 * say that the attempt had no effect and may be retried.
		 */
		readonly atMostOnce?: boolean;
		/**
		 * Skips a run that would start more than this long after its scheduled time. By default a
		 * run may start until the next one is due, but the first run of a `cron` task must start
		 * within 15 minutes.
		 */
		readonly startWithin?: Duration;
		/**
		 * The server reports the task as overdue if no run has succeeded this long after its
		 * scheduled time. By default, that is when the next run is due.
		 */
		readonly overdueAfter?: Duration;
		/** The minimum interval between the end of one run and the start of the next. */
		readonly atLeast?: Duration;
		/**
		 * A positive integer that orders the runs, such as a build number. A higher revision than
		 * the task's starts a new run, and a lower one is not run (see `Done.outdatedBy`). Not
		 * allowed with a schedule or `atLeast`.
		 */
		readonly revision?: number;
	};

/**
 * `T`, if it survives a JSON round trip. Dates, maps, functions and the like are rejected, because
 * other callers would receive a different value.
 */
export type Keepable<T> = T extends string | number | boolean | null | undefined
	? T
	: T extends
				| bigint
				| symbol
				| Date
				| RegExp
				| Error
				| ReadonlyMap<unknown, unknown>
				| ReadonlySet<unknown>
				| ((...args: never) => unknown)
		? never
		: T extends object
			? { [K in keyof T]: Keepable<T[K]> }
			: // A function that returns nothing has the result type void.
				// eslint-disable-next-line @typescript-eslint/no-invalid-void-type
				T extends void
				? T
				: never;

/** The outcome of a task. */
export interface Done<T> {
	/** The return value of the function, wherever it ran. */
	readonly result: T;
	/** Whether this call ran the function. */
	readonly mine: boolean;
	/** The run was skipped because it was too late (see `startWithin`), so there is no result. */
	readonly isLeftOut?: boolean;
	/**
	 * The higher revision that has already started, if this `revision` was not run for that reason.
	 * There is no result then.
	 */
	readonly outdatedBy?: number;
	/** The number of the attempt that succeeded. */
	readonly attempt: number;
	readonly owner: string;
	/** The fencing token of the claim. */
	readonly token: number;
}

/** The maximum size of a result, error or progress message, in bytes. */
const MAX_TEXT = 16 << 10;

/**
 * How long the report of a success is retried by default. The servers' clock stops in their outage,
 * so they accept the report long after the claim has expired here, and the work need not run again.
 */
const SUCCESS_RETRY_TIMEOUT = 600_000;

/** What a job adds to its call of {@link once}. */
export interface JobContext {
	/** For the claim, this replaces both the client's retry timeout and the limit of the wait. */
	readonly claimRetryTimeout: number;
	/** Aborts when the job is stopped. That ends further retries, but not the attempt. */
	readonly stopping: AbortSignal;
	/** Called just before the function. */
	readonly onStart: (claim: Claim) => void;
}

/** The function of a task. */
export type Work = (claim: Claim, signal: AbortSignal) => unknown;

const hasStatus = having("status");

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
	/** Unset until the function starts, so that the client's own checks before that do not count. */
	#heard: Heard | undefined;
	#hasSucceeded = false;

	/** @internal */
	constructor(core: Core, name: string, key: string, fields: Fields, isCallersKey: boolean) {
		const subject: Subject = { kind: "claim", path: taskPath(name), key };
		super(core, new Renewer(core, describeTask(name), subject));

		// A caller that has supplied the key may resume the claim in another page.
		if (!isCallersKey) this.renewer.onOrderlyExit = () => this.#releaseAtUnload();

		const slot = fields.object("slot");
		this.name = name;
		this.token = fields.number("token");
		this.attempt = fields.number("attempt");
		this.lastError = fields.text("error");
		this.slot = slot && slotOf(slot);
		this.#key = key;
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
		const reason = this.renewer.endReason();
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
		const signal = heard.signalFor(work, source, () => this.renewer.endReason());
		this.#heard = heard;
		this.renewer.isWorking = true;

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

		const result = await renewal(this.core, this.renewer.subject, {
			uselessAfter: this.renewer.validUntil,
			signal: super.signal,
			fields: { progress: clip(text) },
		});

		// Once the final report has begun, it may be what ended the claim. Only its response tells.
		if (result.kind === "rejected" && meansLost(result.problem) && !this.renewer.isReporting) {
			this.renewer.finish(rejectionOf(`${describeTask(this.name)} is lost`, result.problem));
		}
		if (result.kind !== "success") {
			this.#showEnd();
			throw errorOf(`report the progress of ${describeTask(this.name)}`, result);
		}

		this.renewer.extend(result.sent, result.fields);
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
				const result = await renewal(this.core, this.renewer.subject, {
					uselessAfter: this.renewer.validUntil,
					signal: both.signal,
					fields: { start: true },
				});

				if (result.kind === "rejected") throw errorOf(describeTask(this.name), result);
				if (result.kind === "success") {
					this.renewer.extend(result.sent, result.fields);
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
		const { ttl } = this.renewer;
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

		this.renewer.beginReport();
		const unregister = this.core.sendReportAtShutdown(request);
		try {
			const authRetryTimeout = this.renewer.ttl;
			return await this.core.call({ ...request, ...limits, authRetryTimeout, lane: "release" });
		} finally {
			unregister();
		}
	}

	/** Gives up the claim of a page that is closing. The attempt then counts as lost. */
	#releaseAtUnload(): void {
		if (this.renewer.isReporting) return; // the release could overtake the report

		this.renewer.release();
		void this.core.sendRelease({ ...releaseClaimRequest(this.#key), atUnload: true });
	}
}

/** Runs a task once across all callers, and returns its outcome. */
export async function once(
	core: Core,
	name: string,
	work: Work,
	options: OnceOptions,
	job?: JobContext,
): Promise<Done<unknown>> {
	checkName(name);
	checkSpelling("task", options);
	if (
		options.startWithin !== undefined &&
		options.every === undefined &&
		options.cron === undefined
	) {
		throw invalid("invalid_field", "startWithin needs a schedule: every or cron.");
	}
	// NaN would be sent as null, and the task would then run without a revision.
	if (
		options.revision !== undefined &&
		!(Number.isSafeInteger(options.revision) && options.revision > 0)
	) {
		throw invalid(
			"invalid_field",
			`revision must be a positive integer, got ${shown(options.revision)}.`,
		);
	}

	const ttl = options.ttl === undefined ? DEFAULT_TTL : milliseconds("ttl", options.ttl);
	const waiting = new Waiting(
		core.platform,
		ttl,
		options.wait === undefined ? Infinity : milliseconds("wait", options.wait),
	);

	const claim = await claimOrOutcome(core, name, options, waiting, job);
	if (!(claim instanceof Claim)) return claim;

	// Other work may have blocked the event loop since the grant, and the claim ended meanwhile.
	const lost = claim.renewer.endReason();
	if (lost) {
		// The report is not sent in the background, because the caller may exit.
		if (!options.key) await claim.fail({ error: ABANDONED });
		throw lost;
	}

	const both = either(options.signal, claim.signal);
	const stop = job?.stopping ?? options.signal;
	const perform = async () => {
		job?.onStart(claim);
		const result = await claim.perform(work, both.signal);
		return job ? undefined : result; // no caller waits for a job's result
	};

	try {
		return await attempt(core, claim, perform, options, stop);
	} finally {
		claim.renewer.release(); // only stops renewing: the attempt has reported its outcome
		both.dispose();
	}
}

/** The error of an attempt whose work has not started. */
const ABANDONED = "the claim was abandoned before the work started";

/** Returns the headers that let the server skip a late run. */
export function headersOf(options: OnceOptions): Record<string, string> {
	const headers: Record<string, string> = {};
	if (options.startWithin !== undefined) {
		headers["Task-Start-Within"] = String(milliseconds("startWithin", options.startWithin) / 1000);
	}
	if (options.cron !== undefined) headers["Task-Skip-If-New"] = "true";
	return headers;
}

/** Runs the work under a claim, and reports its result or error to the server. */
async function attempt(
	core: Core,
	claim: Claim,
	work: () => unknown,
	options: OnceOptions,
	stop: AbortSignal | undefined,
): Promise<Done<unknown>> {
	let result: unknown;
	try {
		result = await work();
	} catch (error) {
		// An attempt that may be half done is not retried until an operator settles it.
		const isUnknown = options.atMostOnce && !(error instanceof NotDoneError);
		const text = clip(summaryOf(error));
		await claim.fail({ error: text, ...(isUnknown && { unknown: true }) });
		throw error;
	}

	const { text, notStored } = encodeResult(result);
	const reported = await claim.complete(text, stop);
	if (reported.kind !== "success") {
		throw completionError(`complete ${describeTask(claim.name)}`, reported, options);
	}
	if (notStored) {
		throw new ResultNotKeptError(
			"result_not_kept",
			`${describeTask(claim.name)} is done, but ${notStored}.`,
		);
	}

	const owner = options.owner ?? core.settings.owner;
	return {
		result: decodeResult(text),
		mine: true,
		attempt: claim.attempt,
		owner,
		token: claim.token,
	};
}

/** Returns the error for a completion that the server has not confirmed. */
function completionError(what: string, result: Failure, options: OnceOptions): unknown {
	const keepsNoRecord = options.keep !== undefined && milliseconds("keep", options.keep) === 0;
	if (
		keepsNoRecord &&
		result.mayHaveApplied &&
		result.problem?.code === "not_claimant" &&
		!result.problem.hasTask
	) {
		// The attempt without a response may have completed the task, or an operator has deleted it.
		return new UnknownOutcomeError(
			"unknown",
			`${what}: the outcome is unknown, ` +
				"because a response was lost and a keep of 0 leaves no record.",
			result.problem,
		);
	}
	return errorOf(what, result);
}

/**
 * Waits until the task is claimed by this client or has an outcome. A claim that ended before it
 * arrived is requested again with a new key. That is safe for an at-most-once task too: no work has
 * started, and the server decides whether another attempt may.
 */
async function claimOrOutcome(
	core: Core,
	name: string,
	options: OnceOptions,
	waiting: Waiting,
	job: JobContext | undefined,
): Promise<Claim | Done<unknown>> {
	for (let restarts = 0; ; restarts++) {
		const key = checkedKey(options.key) ?? makeKey(core.platform);
		const dispose =
			options.key === undefined
				? core.releaseOnAbruptExit(() => releaseClaimRequest(key))
				: () => undefined;

		try {
			return await pollForClaim(core, name, key, options, waiting, job);
		} catch (error) {
			const hasEnded =
				error instanceof DoubleDutchError &&
				["key_spent", "not_claimant"].includes(error.problem?.code ?? "");
			if (!hasEnded || restarts >= MAX_RESTARTS || options.key) throw error;

			// A try's claim was reserved, so it has used no attempt. The next one gets its own timeout.
			if (waiting.isTry && !job?.stopping.aborted) waiting = new Waiting(core.platform, 0, 0);
			else if (waiting.over) throw error;
		} finally {
			dispose();
		}
	}
}

/**
 * Sends long polls with one key until the task is claimed or has an outcome.
 *
 * If it returns no claim, the server may still have a claim or a queue position for that key, which
 * `abandon` releases in the background. That is the case if a request without a response may have
 * taken effect (`mayHaveApplied`), or if the request was queued and the server has not ended the
 * wait. A key that the caller has supplied is never released, because the caller may retry with it.
 */
async function pollForClaim(
	core: Core,
	name: string,
	key: string,
	options: OnceOptions,
	waiting: Waiting,
	job: JobContext | undefined,
): Promise<Claim | Done<unknown>> {
	const body = { ...bodyOf(options), key, owner: options.owner ?? core.settings.owner };
	const maxHold = maxHoldOf(options);
	// A reserved claim uses no attempt if its response comes too late. A claim that waits must not be
	// reserved: `doubledutch run` yields its own claim only to unreserved waiters, so it would
	// deadlock with one that holds its lock.
	const reserves = waiting.isTry && options.key === undefined;
	const headers = { ...headersOf(options), ...(reserves && { "Task-Reserve": "true" }) };
	const abandon = (requestsEnded: Promise<unknown>) => {
		if (!options.key) abandonClaim(core, requestsEnded, name, key);
	};

	for (;;) {
		const { wait, poll, pollMs } = waiting.next();
		// A queued request is retried for at least its TTL, unless the wait ends first.
		const policy = core.retryPolicy(waiting.establishedTTL);
		const limits = job
			? { ...policy, retryTimeout: job.claimRetryTimeout }
			: { ...policy, waits: core.waitThatLimitsRetries(waiting) };

		const result = await core.call(
			{
				method: "POST",
				path: taskPath(name),
				body: { ...body, ...(wait !== 0 && { wait, poll }) },
				headers,
				pollMs,
				...limits,
				// Requests in flight may finish after a failure, so that abandon finds a late claim.
				lingers: true,
				accept: (fields) =>
					fields.has("status") &&
					(fields.text("status") !== "claimed" || fields.text("key") === key),
			},
			options.signal,
		);
		if (result.kind !== "success") {
			if (result.mayHaveApplied || (waiting.isQueued && !isVerdictOnKey(result))) {
				abandon(result.attemptsEnded);
			}
			throw errorOf(describeTask(name), result);
		}

		const { fields, sent } = result;
		if (fields.flag("waiting")) {
			if (options.onPlace) queueMicrotask(() => options.onPlace?.(placeOf(fields)));
			waiting.isQueued = true;
		} else if (fields.text("status") === "claimed") {
			const claim = new Claim(core, name, key, fields, options.key !== undefined);
			claim.renewer.acknowledge(sent, fields);

			try {
				await core.clusterCheck.check(result.from);
				// The renewals begin first, because another job may block the event loop during `start`.
				await claim.renewer.start(options.signal, maxHold);
				if (fields.flag("reserved")) await claim.start(options.signal);
			} catch (error) {
				claim.renewer.release();
				abandon(result.attemptsEnded);
				throw error;
			}
			return claim;
		} else {
			if (result.mayHaveApplied) abandon(result.attemptsEnded);
			if (fields.text("status") === "outdated") {
				return {
					result: undefined,
					mine: false,
					outdatedBy: fields.number("revision"),
					attempt: 0,
					owner: "",
					token: 0,
				};
			}
			return outcomeOf(fields, describeTask(name));
		}
	}
}

/** Returns the request fields of a claim. Durations are in seconds. */
export function bodyOf(options: OnceOptions): object {
	const seconds = (name: keyof OnceOptions, field: string): object => {
		const duration = options[name] as Duration | undefined;
		return duration === undefined ? {} : { [field]: milliseconds(name, duration) / 1000 };
	};

	return {
		...seconds("ttl", "ttl"),
		...seconds("keep", "keep"),
		...seconds("retryDelay", "retry_delay"),
		...seconds("every", "every"),
		...seconds("atLeast", "at_least"),
		...seconds("overdueAfter", "overdue_after"),
		...(options.maxAttempts !== undefined && { max_attempts: options.maxAttempts }),
		...(options.revision !== undefined && { revision: options.revision }),
		...(options.atMostOnce && { at_most_once: true }),
		...(options.cron !== undefined && { cron: options.cron }),
		...(options.zone !== undefined && { zone: options.zone }),
		...(options.metadata && { metadata: options.metadata }),
	};
}

/** Returns or throws the outcome of a task that this client did not claim. */
function outcomeOf(fields: Fields, what: string): Done<unknown> {
	const task = taskInfoOf(fields);
	const by = task.owner || "an unnamed client";
	switch (task.status) {
		case "done": {
			const isLeftOut = fields.flag("skipped");
			const result = isLeftOut ? undefined : decodeResult(task.result);
			return {
				result,
				mine: false,
				...(isLeftOut && { isLeftOut }),
				attempt: task.attempt,
				owner: task.owner,
				token: task.token,
			};
		}
		case "failed":
			throw new TaskFailedError(
				"task_failed",
				`${what} failed and has no attempts left. The last error was: ${task.error}`,
			);
		case "unknown":
			throw new TaskUnsettledError(
				"task_unsettled",
				`The outcome of the at-most-once ${what} is unknown because ${by} lost its claim. ` +
					"An operator must settle it.",
			);
		case "open": {
			const seconds = (task.claimableInMs / 1000).toFixed(1);
			throw new TaskBusyError("task_busy", `${what}: the next attempt may start in ${seconds} s.`);
		}
		default:
			throw new TaskBusyError("task_busy", `${what} is being run by ${by}.`);
	}
}

/**
 * Releases in the background the claim or queue position that a failed request may have left. A
 * claim is reported as a failed attempt: no work has started, so another client may run the task
 * even if it is at-most-once.
 */
function abandonClaim(
	core: Core,
	requestsEnded: Promise<unknown>,
	name: string,
	key: string,
): void {
	const fail: Omit<Request, "retryTimeout"> = {
		method: "POST",
		path: `${taskPath(name)}/fail`,
		body: { key, error: ABANDONED },
		accept: hasStatus,
	};
	const leave = releaseClaimRequest(key);

	core.background(async () => {
		if ((await core.sendRelease(fail)).kind === "success") return;
		await core.sendRelease(leave);

		// A claim that is still in flight may arrive after this cleanup, so repeat the cleanup.
		await requestsEnded;
		if ((await core.sendRelease(fail)).kind !== "success") await core.sendRelease(leave);
	});
}

/** Encodes a result as JSON, or returns why it cannot be stored. The task is done either way. */
function encodeResult(result: unknown): { text: string; notStored?: string } {
	if (result === undefined) return { text: "" };

	try {
		const json = JSON.stringify(result) as string | undefined;
		if (json === undefined) return { text: "", notStored: "its result is not JSON" };

		// JSON allows these control characters unescaped, but the server rejects them.
		const text = json.replace(
			/[\x7f-\x9f]/g,
			(control) => `\\u00${control.charCodeAt(0).toString(16)}`,
		);
		const length = new TextEncoder().encode(text).length;
		if (length <= MAX_TEXT) return { text };
		return {
			text: "",
			notStored: `its result has ${length} bytes as JSON; the limit is ${MAX_TEXT}`,
		};
	} catch (error) {
		return { text: "", notStored: `its result is not JSON: ${String(error)}` };
	}
}

/** Decodes a result. Text that is not JSON came from another client and is returned unchanged. */
function decodeResult(text: string): unknown {
	if (text === "") return undefined;
	try {
		return JSON.parse(text);
	} catch {
		return text;
	}
}

/** Sanitizes text for the server, and truncates it after the last character that fits. */
function clip(text: string): string {
	const clean = text.replace(/[^\P{Cc}\t\r\n]/gu, " ").replace(/\p{Cs}/gu, "\uFFFD");
	return clean.slice(0, new TextEncoder().encodeInto(clean, new Uint8Array(MAX_TEXT)).read);
}

/** Builds the request that releases a queue position, or a claim, which then counts as lost. */
function releaseClaimRequest(key: string): ReleaseRequest {
	return releaseRequest("/v1/holds", key);
}

export function taskPath(name: string): string {
	return `/v1/tasks/${encodeURIComponent(name)}`;
}

export function describeTask(name: string): string {
	return `task ${quote(name)}`;
}
