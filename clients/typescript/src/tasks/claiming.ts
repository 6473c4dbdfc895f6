// Asks for a task's claim until the server grants it, or the task has an outcome.
import type { Request } from "../call/call.js";
import { errorOf, isVerdictOnKey } from "../call/result.js";
import { Waiting } from "../call/waiting.js";
import type { RenewingCore } from "../keeper/renewing-core.js";
import { MAX_RESTARTS, placeOf, requestedTTLOf } from "../locks/acquire.js";
import { DoubleDutchError } from "../values/errors.js";
import { checkedKey, maxHoldOf } from "../values/options.js";
import { makeKey, taskPath } from "../values/values.js";
import { Claim, describeTask, hasStatus, releaseClaimRequest } from "./claim.js";
import { type Done, outcomeOf } from "./outcome.js";
import { bodyOf, headersOf, type OnceOptions } from "./task-options.js";

/** What a job adds to its call of {@link once}. */
export interface JobContext {
	/** For the claim, this replaces both the client's retry timeout and the limit of the wait. */
	readonly claimRetryTimeout: number;
	/** Aborts when the job is stopped. That ends further retries, but not the attempt. */
	readonly stopping: AbortSignal;
	/** Called just before the function. */
	readonly onStart: (claim: Claim) => void;
}

/** The error of an attempt whose work has not started. */
export const ABANDONED = "the claim was abandoned before the work started";

/**
 * Waits until the task is claimed by this client or has an outcome. A claim that ended before it
 * arrived is requested again with a new key. That is safe for an at-most-once task too: no work has
 * started, and the server decides whether another attempt may.
 */
export async function claimOrOutcome(
	core: RenewingCore,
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
	core: RenewingCore,
	name: string,
	key: string,
	options: OnceOptions,
	waiting: Waiting,
	job: JobContext | undefined,
): Promise<Claim | Done<unknown>> {
	const body = { ...bodyOf(options), key, owner: options.owner ?? core.settings.owner };
	const requestedTTL = requestedTTLOf(options);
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
			try {
				await core.clusterCheck.check(result.from);
				// The renewals begin first, because another job may block the event loop during `start`.
				await claim.keep({ sent, requestedTTL, fields }, options.signal, maxHold);
				if (fields.flag("reserved")) await claim.start(options.signal);
			} catch (error) {
				claim.renewal.release();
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

/**
 * Releases in the background the claim or queue position that a failed request may have left. A
 * claim is reported as a failed attempt: no work has started, so another client may run the task
 * even if it is at-most-once.
 */
function abandonClaim(
	core: RenewingCore,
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
