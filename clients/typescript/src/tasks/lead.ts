// The loop of `lead`. docs/contribute/client-rules.md has its rules.
//
// 1. Campaign, with a new lock key.
// 2. Call the function, and keep renewing the lease until it has ended, even after a stop.
// 3. Resign, and pause.
//
// A stop only aborts the function's signal. Whether the work has ended, only the function can say.
import type { RenewingCore } from "../keeper/renewing-core.js";
import { isExpiry } from "../keeper/validity.js";
import { acquire } from "../locks/acquire.js";
import { asyncDispose, keepAlive, type Lease } from "../locks/lease.js";
import type { Timer } from "../transport/platform.js";
import {
	HeldError,
	RefusedError,
	UnavailableError,
	UnknownOutcomeError,
} from "../values/errors.js";
import {
	type AcquireOptions,
	maxHoldOf,
	type PriorityOptions,
	requestFieldsOf,
	type TTLOptions,
} from "../values/options.js";
import { onAbort } from "../values/signals.js";
import { checkSpelling } from "../values/spelling.js";
import { asError, detailsOf, summaryOf } from "../values/thrown.js";
import { checkName, quote } from "../values/values.js";
import { checkJob, describeJob, type Job, type JobLoop, Lifecycle } from "./job.js";
import type { Jobs } from "./jobs.js";

/** The TTL of a leader's lease, unless the application chooses one. */
export const ELECTION_TTL = "10s";

/** How long the function may take to stop before that is logged. */
const SLOW_STOP = 10_000;

/** A campaign that keeps retrying reports an outage after this long. A failover takes less. */
const MIN_OUTAGE = 5_000;

/** The options of `campaign` and `lock` that `lead` would otherwise ignore. */
const NOT_FOR_LEAD = [
	"key",
	"lockDelay",
	"metadata",
	"onAsked",
	"onPlace",
	"owner",
	"session",
	"shared",
	"slots",
	"wait",
];

/** The options of `lead`. The default `ttl` is `"10s"`. */
export type LeadOptions = TTLOptions &
	PriorityOptions & {
		/** Stops the job, as `job.stop()` does. */
		readonly signal?: AbortSignal;
		/** What the leader publishes to other clients, such as its address. */
		readonly value?: string;
	};

type LeaderWork = (lease: Lease, stop: AbortSignal) => unknown;

/** Starts the job of `lead`. @internal */
export async function lead(
	core: RenewingCore,
	jobs: Jobs,
	name: string,
	work: LeaderWork,
	options: LeadOptions,
): Promise<Job> {
	checkName(name);
	checkSpelling("lock", options);
	checkJob("lead", work, options, NOT_FOR_LEAD);

	const { ttl = ELECTION_TTL, maxHold, headStart, value, signal } = options;
	const campaign: AcquireOptions = {
		ttl,
		...(maxHold !== undefined && { maxHold }),
		...(headStart !== undefined && { headStart }),
		...(value !== undefined && { metadata: value }),
		isCampaign: true,
	};
	// During an outage, no campaign precedes the return, so a wrong duration must be found here.
	requestFieldsOf(campaign);
	maxHoldOf(campaign);

	const lifecycle = new Lifecycle(core, jobs, name);
	return lifecycle.start(new Candidate(lifecycle, work, campaign), signal);
}

class Candidate implements JobLoop {
	readonly #job: Lifecycle;
	readonly #work: LeaderWork;
	readonly #options: AcquireOptions;
	/** Describes the leader in log messages. */
	readonly #leader: string;
	/** The lease that the first campaign has won. */
	#firstTerm: Lease | undefined;
	#hasFirstCampaignFailed = false;
	/** Since when the campaign's request has failed at every server. */
	#unansweredSince: number | undefined;

	constructor(job: Lifecycle, work: LeaderWork, options: AcquireOptions) {
		this.#job = job;
		this.#work = work;
		this.#options = {
			...options,
			signal: job.stopping,
			onPlace: () => this.#recordPlace(),
			onAllFailed: (error) => this.#recordRetry(error),
		};
		this.#leader = `the leader of election ${quote(job.name)}`;
	}

	/** The first campaign does not wait, so that a rejection reaches the caller. */
	async begin(): Promise<void> {
		try {
			this.#firstTerm = await this.#campaign({ wait: "0s", failsFast: true });
		} catch (error) {
			if (error instanceof RefusedError || this.#job.stopping.aborted) throw error;
			this.#hasFirstCampaignFailed = !(error instanceof HeldError);
			if (this.#hasFirstCampaignFailed) this.#logFailedCampaign(error);
		}
	}

	async run(): Promise<void> {
		const { core, stopping } = this.#job;
		const pause = (ms: number) => core.sleep(ms, stopping).catch(() => undefined);

		if (this.#firstTerm) {
			await pause(0); // `lead` returns before the function starts
			await this.#serveTerm(this.#firstTerm);
		}
		if (this.#firstTerm || this.#hasFirstCampaignFailed) await pause(this.#job.drawPause());

		while (!stopping.aborted) {
			try {
				await this.#serveTerm(await this.#campaign());
			} catch (error) {
				this.#logFailedCampaign(error);
			}
			await pause(this.#job.drawPause());
		}
	}

	async #campaign(more: AcquireOptions = {}): Promise<Lease> {
		const { core, name } = this.#job;
		this.#unansweredSince = undefined;
		const lease = await acquire(core, [name], undefined, { ...this.#options, ...more });
		this.#recordResponse();
		return lease;
	}

	/** Records that this candidate is queued, so that another one leads. */
	#recordPlace(): void {
		this.#job.status.recordOthersSuccess();
		this.#recordResponse();
	}

	/** Records that a server has queued or elected this candidate. */
	#recordResponse(): void {
		this.#unansweredSince = undefined;
		this.#job.outage.end();
		this.#job.recordAcceptedRequest();
	}

	/** A queued campaign keeps its position through an outage, so only its retries reveal one. */
	#recordRetry({ message }: Error): void {
		const now = this.#job.core.platform.now();
		this.#unansweredSince ??= now;
		if (now - this.#unansweredSince < MIN_OUTAGE) return;

		const text = `${describeJob(this.#job.name)}: no server is available: ${message}`;
		this.#logFailedCampaign(new UnavailableError("unavailable", text));
	}

	#logFailedCampaign(error: unknown): void {
		const { outage, problem, stopping } = this.#job;
		if (stopping.aborted) return;

		if (error instanceof UnavailableError || error instanceof UnknownOutcomeError) {
			this.#job.recordFailedRequest(outage, error);
		} else {
			outage.end();
			this.#job.recordFailedRequest(problem, error);
		}
	}

	/** Calls the function, and then resigns. It never rejects. */
	async #serveTerm(lease: Lease): Promise<void> {
		const { core, stopping } = this.#job;
		const stop = lease.signalWith(stopping);
		if (!stop.signal.aborted) await this.#callWork(lease, stop.signal);

		try {
			// This aborts the stop signal first, for whatever the function has left running.
			await lease[asyncDispose]();
		} catch (loss) {
			// The lease has logged a loss that was known before the release.
			if (loss !== lease.signal.reason) core.warn(summaryOf(loss));
		} finally {
			stop.dispose();
		}
	}

	/** Calls the function, and records how it has ended. */
	async #callWork(lease: Lease, stop: AbortSignal): Promise<void> {
		const { core, status } = this.#job;
		const letExit = keepAlive(core.platform); // the function may wait for nothing but its signal
		const cancelWarning = this.#warnOfSlowStop(stop);

		let failure: Error | undefined;
		status.enter(lease);
		try {
			await this.#work.call(undefined, lease, stop);
			if (!stop.aborted && !lease.asked) {
				failure = new Error(`${this.#leader} has returned before its stop signal aborted`);
				core.warn(`${failure.message}, and resigns`);
			}
		} catch (error) {
			if (!repeatsStop(error, stop)) {
				failure = asError(error);
				core.warn(`${this.#leader} has failed, and resigns: ${detailsOf(error)}`);
			}
		} finally {
			const end = lease.validity.detectEnd(); // the lease logs its own expiry
			status.recordEndOfWork(failure ?? (isExpiry(end) ? end : undefined));
			cancelWarning();
			letExit();
		}
	}

	/** Logs a warning some time after `stop` has aborted. Returns a function that cancels it. */
	#warnOfSlowStop(stop: AbortSignal): () => void {
		const { core } = this.#job;
		const ago = `${SLOW_STOP / 1000} s ago`;
		const warning = `${this.#leader} was told to stop ${ago}, but has not returned`;

		let timer: Timer | undefined;
		const dispose = onAbort(stop, () => {
			timer = core.platform.after(SLOW_STOP, () => core.warn(warning), true);
		});
		return () => {
			dispose();
			timer?.cancel();
		};
	}
}

/** Returns whether a function's error says only that it was told to stop. It never throws. */
function repeatsStop(error: unknown, stop: AbortSignal): boolean {
	if (!stop.aborted) return false;
	if (error === stop.reason) return true;

	// Node's own functions wrap the reason, and the lease may have ended after the stop.
	const names = ["AbortError", "LeaseLostError", "LeaseReleasedError", "ClosedError"];
	try {
		return names.includes((error as Error).name);
	} catch {
		return false; // anything can be thrown
	}
}
