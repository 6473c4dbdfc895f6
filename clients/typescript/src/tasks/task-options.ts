// The options of a task, and their form in a request.
import type { OwnerOptions, TTLOptions, WaitOptions } from "../values/options.js";
import { type Duration, milliseconds } from "../values/values.js";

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

/** Returns the headers that let the server skip a late run. */
export function headersOf(options: OnceOptions): Record<string, string> {
	const headers: Record<string, string> = {};
	if (options.startWithin !== undefined) {
		headers["Task-Start-Within"] = String(milliseconds("startWithin", options.startWithin) / 1000);
	}
	if (options.cron !== undefined) headers["Task-Skip-If-New"] = "true";
	return headers;
}
