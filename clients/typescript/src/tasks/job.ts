// What all jobs have in common, whether `schedule` or `lead` has started them: the name, the ways to
// stop, the pause after an error, and the log of problems.
import type { RenewingCore } from "../keeper/renewing-core.js";
import { asyncDispose } from "../locks/lease.js";
import { installedHooks } from "../transport/hooks.js";
import { invalid } from "../values/errors.js";
import { onAbort } from "../values/signals.js";
import { quote, shown } from "../values/values.js";
import { type JobState, JobStatus } from "./job-status.js";
import { type Jobs, ProblemLog } from "./jobs.js";

/** The longest pause after a request has failed. */
const MAX_PAUSE_AFTER_ERROR = 5_000;

/** A job that `schedule` or `lead` has started. It keeps a Node process alive until it is stopped. */
export class Job implements AsyncDisposable {
	readonly #lifecycle: Lifecycle;

	/** @internal */
	constructor(lifecycle: Lifecycle) {
		this.#lifecycle = lifecycle;
	}

	/**
	 * What the job is doing in this replica, for a health endpoint or a gauge. This sends no request.
	 * `leading` can be outdated by your next statement, so it does not replace fencing.
	 */
	get state(): JobState {
		return this.#lifecycle.status.state;
	}

	/**
	 * The latest outage, rejection, or failure of the function, including a leader's early return. It
	 * stays until this replica ends an attempt or a term without an error, so alert on `state`. A thrown
	 * value that is not an `Error` is its `cause`.
	 */
	get lastError(): Error | undefined {
		return this.#lifecycle.status.lastError;
	}

	/**
	 * Stops the job in this process. A scheduled job starts no further attempt, and lets a running one
	 * finish. A leader gets its stop signal, and resigns when its function has ended.
	 *
	 * It resolves after that, so do not await it inside the job's function, which would wait for itself.
	 */
	stop(): Promise<void> {
		return this.#lifecycle.stop();
	}

	[asyncDispose](): Promise<void> {
		return this.stop();
	}
}

/** What one kind of job does. @internal */
export interface JobLoop {
	/** Sends the first request. It throws a rejection, but not an outage. */
	begin(): Promise<void>;
	/** Runs until the job is stopped. It never rejects. */
	run(): Promise<void>;
}

/** The state of one job, from its start until its loop has ended. @internal */
export class Lifecycle {
	readonly core: RenewingCore;
	readonly name: string;
	readonly status = new JobStatus();
	/** A problem of this job alone, which no other job's success ends. */
	readonly problem: ProblemLog;
	readonly #jobs: Jobs;
	readonly #stopping = new AbortController();
	readonly #aborting = new AbortController();
	#ended = Promise.resolve();

	constructor(core: RenewingCore, jobs: Jobs, name: string) {
		this.core = core;
		this.name = name;
		this.problem = new ProblemLog(core, describeJob(name));
		this.#jobs = jobs;
	}

	/** The outage that all jobs of the client share. */
	get outage(): ProblemLog {
		return this.#jobs.outage;
	}

	/** Aborts when the job is stopped in any way. */
	get stopping(): AbortSignal {
		return this.#stopping.signal;
	}

	/** Aborts when the job is stopped in any way but by `stop`. */
	get aborting(): AbortSignal {
		return this.#aborting.signal;
	}

	/** Starts the loop, unless the server rejects the job. `signal` is the application's. */
	async start(loop: JobLoop, signal: AbortSignal | undefined): Promise<Job> {
		// Outside a test, the job would run against the server of whichever test comes next.
		const hooks = installedHooks();
		if (hooks && !hooks.url) return new Job(this);

		this.#jobs.add(this.name);
		onAbort(this.stopping, () => this.#jobs.remove(this.name));

		const causes = [signal, this.core.closing, hooks?.serverStopped];
		const disposers = causes.map((cause) => cause && onAbort(cause, () => this.#abort(cause)));
		const cleanUp = () => {
			this.#stopping.abort();
			this.status.enter("stopped");
			for (const dispose of disposers) dispose?.();
		};

		try {
			this.stopping.throwIfAborted();
			this.status.enter("waiting");

			// Twenty jobs must not delay the application's start by twenty timeouts.
			if (!this.outage.isOngoing) await loop.begin();
			this.#ended = loop.run().finally(cleanUp);
			return new Job(this);
		} catch (error) {
			cleanUp();
			throw error;
		}
	}

	stop(): Promise<void> {
		this.#stopping.abort();
		return this.#ended;
	}

	#abort(cause: AbortSignal): void {
		this.#stopping.abort(cause.reason);
		this.#aborting.abort(cause.reason);
	}

	/** Records that a request has failed, in the log of the `outage` or of this job's `problem`. */
	recordFailedRequest(log: ProblemLog, error: unknown): void {
		this.status.recordFailedRequest(error);
		log.report(error);
	}

	/** Records that a server has accepted what the job needs for its work. */
	recordAcceptedRequest(): void {
		this.status.recordAcceptedRequest();
		this.problem.end();
	}

	/** Returns how long to pause after an error, in ms. */
	drawPause(): number {
		return (MAX_PAUSE_AFTER_ERROR * (1 + this.core.platform.random())) / 2;
	}
}

/** Checks what the compiler would, because JavaScript can pass anything. @internal */
export function checkJob(
	method: "schedule" | "lead",
	work: unknown,
	options: object,
	unsupported: readonly string[],
): void {
	if (typeof work !== "function") {
		throw invalid(
			"invalid_field",
			`${method} needs a function as its second argument, got ${shown(work)}.`,
		);
	}

	const option = unsupported.find((name) => Reflect.get(options, name) !== undefined);
	if (option) throw invalid("invalid_field", `${method} has no option ${option}.`);
}

/** @internal */
export function describeJob(name: string): string {
	return `job ${quote(name)}`;
}
