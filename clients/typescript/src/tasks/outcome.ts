// The outcome of a task: its result or error, for the server and for the caller.
import { errorOf, type Failure } from "../call/result.js";
import {
	TaskBusyError,
	TaskFailedError,
	TaskUnsettledError,
	UnknownOutcomeError,
} from "../values/errors.js";
import type { Fields } from "../values/fields.js";
import { taskInfoOf } from "../values/info.js";
import { milliseconds } from "../values/values.js";
import type { OnceOptions } from "./task-options.js";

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

/** Returns or throws the outcome of a task that this client did not claim. */
export function outcomeOf(fields: Fields, what: string): Done<unknown> {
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

/** Returns the error for a completion that the server has not confirmed. */
export function completionError(what: string, result: Failure, options: OnceOptions): unknown {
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

/** Encodes a result as JSON, or returns why it cannot be stored. The task is done either way. */
export function encodeResult(result: unknown): { text: string; notStored?: string } {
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
export function decodeResult(text: string): unknown {
	if (text === "") return undefined;
	try {
		return JSON.parse(text);
	} catch {
		return text;
	}
}

/** Sanitizes text for the server, and truncates it after the last character that fits. */
export function clip(text: string): string {
	const clean = text.replace(/[^\P{Cc}\t\r\n]/gu, " ").replace(/\p{Cs}/gu, "\uFFFD");
	return clean.slice(0, new TextEncoder().encodeInto(clean, new Uint8Array(MAX_TEXT)).read);
}
