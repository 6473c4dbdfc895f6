// What the jobs of one client share: their names, and the log lines about an outage.
import type { Core } from "../call/core.js";
import { invalid } from "../values/errors.js";
import { quote } from "../values/values.js";

/** How often a problem that lasts is logged. */
const REMINDER_INTERVAL = 3_600_000;

/** Logs a problem that keeps jobs from running: at its start, hourly, and at its end. */
export class ProblemLog {
	readonly #core: Core;
	readonly #subject: string;
	#loggedAt = -Infinity;

	constructor(core: Core, subject: string) {
		this.#core = core;
		this.#subject = subject;
	}

	get isOngoing(): boolean {
		return this.#loggedAt > -Infinity;
	}

	report(error: unknown): void {
		const now = this.#core.platform.now();
		if (now - this.#loggedAt < REMINDER_INTERVAL) return;

		this.#loggedAt = now;
		this.#core.warn(`cannot run ${this.#subject}; still trying: ${String(error)}`);
	}

	end(): void {
		if (this.isOngoing) this.#core.warn(`can run ${this.#subject} again`);
		this.forget();
	}

	forget(): void {
		this.#loggedAt = -Infinity;
	}
}

/** The jobs of one client that have not been stopped. */
export class Jobs {
	readonly outage: ProblemLog;
	readonly #names = new Set<string>();

	constructor(core: Core) {
		this.outage = new ProblemLog(core, "jobs");
	}

	/** Throws if the name is in use: the two functions would take each other's runs or terms. */
	add(name: string): void {
		if (this.#names.has(name)) {
			throw invalid(
				"invalid_name",
				`This client is already running the job ${quote(name)}. ` +
					"Stop that job first, or use another name.",
			);
		}
		this.#names.add(name);
	}

	remove(name: string): void {
		this.#names.delete(name);

		// Without a job, the client would not learn that the outage has ended.
		if (this.#names.size === 0) this.outage.forget();
	}
}
