import { Waiting } from "../call/waiting.js";
import type { RenewingCore } from "../keeper/renewing-core.js";
import { requestedTTLOf } from "../locks/acquire.js";
import { invalid, NotDoneError, ResultNotKeptError } from "../values/errors.js";
import { either } from "../values/signals.js";
import { checkSpelling } from "../values/spelling.js";
import { summaryOf } from "../values/thrown.js";
import { checkName, milliseconds, shown } from "../values/values.js";
import { Claim, describeTask, type Work } from "./claim.js";
import { ABANDONED, claimOrOutcome, type JobContext } from "./claiming.js";
import { clip, completionError, decodeResult, type Done, encodeResult } from "./outcome.js";
import type { OnceOptions } from "./task-options.js";

/** Runs a task once across all callers, and returns its outcome. */
export async function once(
	core: RenewingCore,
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

	const waiting = new Waiting(
		core.platform,
		requestedTTLOf(options),
		options.wait === undefined ? Infinity : milliseconds("wait", options.wait),
	);

	const claim = await claimOrOutcome(core, name, options, waiting, job);
	if (!(claim instanceof Claim)) return claim;

	// Other work may have blocked the event loop since the grant, and the claim ended meanwhile.
	const lost = claim.validity.detectEnd();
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
		claim.renewal.release(); // only stops renewing: the attempt has reported its outcome
		both.dispose();
	}
}

/** Runs the work under a claim, and reports its result or error to the server. */
async function attempt(
	core: RenewingCore,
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
