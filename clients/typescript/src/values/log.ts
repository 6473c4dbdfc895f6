/**
 * A logger, such as `console`, for lost leases and the problems of jobs (`warn`), and for failovers
 * and a job's next times (`debug`). Messages never contain keys.
 */
export interface Log {
	debug(message: string): void;
	warn(message: string): void;
}

/** The start of every message. */
export const LOG_PREFIX = "doubledutch: ";

/**
 * Logs a message, and never fails. The logger is the application's code, and runs in the middle of
 * a retry or of a lease's end. It may throw, reject or, in JavaScript, lack the method.
 */
export function logSafely(
	log: Record<keyof Log, (message: string) => unknown> | undefined,
	level: keyof Log,
	message: string,
): void {
	try {
		const logged = log?.[level](LOG_PREFIX + message);
		// If the logger is asynchronous, its unhandled rejection would end the process.
		Promise.resolve(logged).catch(() => undefined);
	} catch {
		// There is nowhere to report it.
	}
}
