// The loop of a job that runs by itself. The server holds every rule of the schedule.
//
// 1. Ask the server whether the job is due.
// 2. If it is, call `once` without a wait. The claim decides which replica runs the job.
// 3. Sleep for as long as the server has said, counted from its response.
//
// `stop` cancels neither the claim nor its start. The server counts an attempt from its start, and
// that attempt may be the only one that the run has.
import type { Request } from "../call/call.js";
import { errorOf } from "../call/result.js";
import { Waiting } from "../call/waiting.js";
import type { RenewingCore } from "../keeper/renewing-core.js";
import { asyncDispose } from "../locks/lease.js";
import { installedHooks } from "../transport/hooks.js";
import {
	invalid,
	TaskBusyError,
	TaskFailedError,
	TaskUnsettledError,
	UnavailableError,
} from "../values/errors.js";
import { type Fields, having } from "../values/fields.js";
import { maxHoldOf } from "../values/options.js";
import { onAbort } from "../values/signals.js";
import { checkSpelling } from "../values/spelling.js";
import { detailsOf } from "../values/thrown.js";
import { checkName, type Duration, quote, shown, taskPath } from "../values/values.js";
import type { Claim, Work } from "./claim.js";
import { type Jobs, ProblemLog } from "./job-state.js";
import { once } from "./once.js";
import { bodyOf, headersOf, type OnceOptions } from "./task-options.js";

const NOT_FOR_JOBS = ["keep", "key", "onPlace", "revision", "session", "wait"] as const;

/**
 * The options of `schedule`, which needs `every` or `cron`. By default, `maxAttempts` is 3, and
 * `retryDelay` grows with each attempt. Aborting `signal` stops the job, and aborts a running
 * attempt.
 */
export type ScheduleOptions = OnceOptions &
	({ readonly every: Duration } | { readonly cron: string }) &
	Partial<Record<(typeof NOT_FOR_JOBS)[number], undefined>>;

/** The options of a claim that the server chooses. */
type RetryOptions = Pick<OnceOptions, "maxAttempts" | "retryDelay">;

/** The longest pause after a request has failed. */
const MAX_PAUSE_AFTER_ERROR = 5_000;

/**
 * How long a claim is retried beyond the try timeout, whatever the client's retry timeout. Giving
 * up delays the run, but `stop` waits for the claim.
 */
const CLAIM_RETRY_TIME = 15_000;

/** A job that `schedule` has started. It keeps a Node process alive until it is stopped. */
export class Job implements AsyncDisposable {
	readonly #core: RenewingCore;
	readonly #jobs: Jobs;
	readonly #name: string;
	readonly #work: Work;
	readonly #options: OnceOptions;
	readonly #dueRequest: Omit<Request, "retryTimeout">;
	/** A problem of this job alone, which no other job's success ends. */
	readonly #problem: ProblemLog;
	/** Ends the loop, but not a running attempt. */
	readonly #stopping = new AbortController();
	/** Aborts a running attempt. */
	readonly #aborting = new AbortController();
	#askAt = -Infinity;
	#isAccepted = false;
	#ended = Promise.resolve();

	/** @internal */
	private constructor(core: RenewingCore, jobs: Jobs, name: string, work: Work, options: OnceOptions) {
		this.#core = core;
		this.#jobs = jobs;
		this.#name = name;
		this.#work = work;
		this.#options = { ...options };
		this.#problem = new ProblemLog(core, describeJob(name));

		this.#dueRequest = {
			method: "POST",
			path: `${taskPath(name)}/due`,
			body: { ...bodyOf(options), owner: options.owner ?? core.settings.owner },
			headers: headersOf(options),
			accept: having("ask_in"),
		};
	}

	/** @internal */
	static async start(
		core: RenewingCore,
		jobs: Jobs,
		name: string,
		work: Work,
		options: OnceOptions = {},
	): Promise<Job> {
		checkName(name);
		checkSpelling("task", options);
		checkSpelling("job", options);
		checkArguments(work, options);
		const job = new Job(core, jobs, name, work, options);

		// Outside a test, the job would run against the server of whichever test comes next.
		const hooks = installedHooks();
		if (hooks && !hooks.url) return job;

		await job.#start([options.signal, core.closing, hooks?.serverStopped]);
		return job;
	}

	/**
	 * Starts no further attempt in this process, and resolves when a running one has ended. Do not
	 * await it inside the job's function, which would wait for itself.
	 */
	stop(): Promise<void> {
		this.#stopping.abort();
		return this.#ended;
	}

	[asyncDispose](): Promise<void> {
		return this.stop();
	}

	get #isStopped(): boolean {
		return this.#stopping.signal.aborted;
	}

	/** Starts the loop, unless the server rejects the job. Each of the signals aborts the job. */
	async #start(signals: readonly (AbortSignal | undefined)[]): Promise<void> {
		this.#jobs.add(this.#name);
		onAbort(this.#stopping.signal, () => this.#jobs.remove(this.#name));

		const disposers = signals.map((signal) => signal && onAbort(signal, () => this.#abort(signal)));
		const cleanUp = () => {
			this.#stopping.abort();
			for (const dispose of disposers) dispose?.();
		};

		try {
			this.#stopping.signal.throwIfAborted();

			// Twenty jobs must not delay the application's start by twenty timeouts.
			const due = this.#jobs.outage.isOngoing ? undefined : await this.#ask(this.#core.tryTimeout);
			this.#ended = this.#loop(due).finally(cleanUp);
		} catch (error) {
			cleanUp();
			throw error;
		}
	}

	#abort(cause: AbortSignal): void {
		this.#stopping.abort(cause.reason);
		this.#aborting.abort(cause.reason);
	}

	async #loop(due: RetryOptions | undefined): Promise<void> {
		const core = this.#core;
		// No caller waits for these requests, so each address gets a whole try timeout.
		const timeout = core.tryTimeout * core.pool.size;

		while (!this.#isStopped) {
			try {
				if (due) await this.#attempt(due);

				await core.sleep(Math.max(this.#askAt - core.platform.now(), 0), this.#stopping.signal);
				due = await this.#ask(timeout);
			} catch (error) {
				due = undefined;
				this.#retryLater(this.#problem, error);
			}
		}
	}

	/**
	 * Returns the options of a claim if the job is due. It throws a rejection, but not an outage.
	 * The addresses share `timeout` milliseconds, but it fails at once if none accepts a connection.
	 */
	async #ask(timeout: number): Promise<RetryOptions | undefined> {
		const core = this.#core;
		const request = {
			...this.#dueRequest,
			retryTimeout: timeout,
			minWait: timeout,
			// A wait of zero makes the addresses share `minWait`, as they share a try-lock's timeout.
			waits: new Waiting(core.platform, 0, 0),
		};
		const result = await core.call(request, this.#stopping.signal);
		if (result.kind !== "none") this.#jobs.outage.end();

		if (result.kind !== "success") {
			const error = errorOf(describeJob(this.#name), result, true);
			if (!(error instanceof UnavailableError)) throw error;

			this.#retryLater(this.#jobs.outage, error);
			return undefined;
		}

		const { fields } = result;
		if (!this.#isAccepted) this.#logDescription(fields);
		this.#isAccepted = true;

		this.#askAt = core.platform.now() + fields.ms("ask_in");
		if (!fields.flag("due")) {
			this.#problem.end();
			return undefined;
		}

		return {
			maxAttempts: fields.number("max_attempts"),
			retryDelay: `${fields.number("retry_delay")}s`,
		};
	}

	/** Logs what the server says about the job's schedule. */
	#logDescription(advice: Fields): void {
		const message = `${describeJob(this.#name)} is scheduled. ${advice.text("description")}`;
		if (advice.flag("warning")) this.#core.warn(message);
		else this.#core.debug(message);
	}

	/** Claims the run, calls the function, and logs its failure. It throws if the claim fails. */
	async #attempt(retries: RetryOptions): Promise<void> {
		let started: Claim | undefined;
		const onStart = (claim: Claim) => {
			started = claim;
			this.#problem.end();
		};

		try {
			const { signal } = this.#aborting;
			const options: OnceOptions = { ...this.#options, ...retries, wait: "0s", signal };
			await once(this.#core, this.#name, this.#work, options, {
				claimRetryTimeout: this.#core.tryTimeout + CLAIM_RETRY_TIME,
				stopping: this.#stopping.signal,
				onStart,
			});
		} catch (error) {
			if (started) {
				this.#logFailure(started, error);
			} else if (!isOthersOutcome(error)) {
				throw error;
			}
		}

		this.#problem.end();
	}

	/** Logs the failure of the function or, if that has succeeded, of its report. */
	#logFailure(claim: Claim, error: unknown): void {
		const attempt = `attempt ${claim.attempt} of ${describeJob(this.#name)}`;
		const message = claim.hasSucceeded
			? `${attempt}: cannot report the job's success, so it may run again`
			: `${attempt} has failed`;
		this.#core.warn(`${message}: ${detailsOf(error)}`);
	}

	#retryLater(problem: ProblemLog, error: unknown): void {
		if (this.#isStopped) return;

		const { platform } = this.#core;
		this.#askAt = platform.now() + (MAX_PAUSE_AFTER_ERROR * (1 + platform.random())) / 2;
		problem.report(error);
	}
}

/** Checks what the compiler would, because JavaScript can pass anything. */
function checkArguments(work: unknown, options: OnceOptions): void {
	if (typeof work !== "function") {
		throw invalid(
			"invalid_field",
			`schedule needs a function as its second argument, got ${shown(work)}.`,
		);
	}
	if ((options.every ?? options.cron) === undefined) {
		throw invalid("invalid_field", "schedule needs the option every or cron.");
	}

	const unsupported = NOT_FOR_JOBS.find((option) => Reflect.get(options, option) !== undefined);
	if (unsupported) throw invalid("invalid_field", `schedule has no option ${unsupported}.`);

	maxHoldOf(options); // the server never sees this option, so it cannot reject it
}

/** Returns whether an error of `once` only describes another replica's attempt. */
function isOthersOutcome(error: unknown): boolean {
	return [TaskBusyError, TaskFailedError, TaskUnsettledError].some((kind) => error instanceof kind);
}

function describeJob(name: string): string {
	return `job ${quote(name)}`;
}
