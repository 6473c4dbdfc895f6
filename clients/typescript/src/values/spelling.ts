// Rejects options that are spelled as in the CLI, the HTTP API, the Python client or another
// scheduler. Without a compiler, such an option would be ignored in silence. Other unknown fields
// are allowed, because applications pass objects that have fields of their own.
import { invalid } from "./errors.js";

/** For each kind of call, the other interfaces' names of its options, and this client's. */
const SPELLINGS = {
	client: {
		api_key: "apiKey",
		cert_file: "certFile",
		key_file: "keyFile",
		release_on_exit: "releaseOnExit",
		retry_timeout: "retryTimeout",
		try_timeout: "tryTimeout",
	},
	// In addition to those of a task. The options of `once` may be a queue's record with `attempts`.
	job: { attempts: "maxAttempts" },
	lock: {
		head_start: "headStart",
		lock_delay: "lockDelay",
		max_hold: "maxHold",
		mode: "shared",
		on_asked: "onAsked",
		on_wait: "onPlace",
	},
	session: { max_hold: "maxHold" },
	task: {
		at_least: "atLeast",
		at_most_once: "atMostOnce",
		max_attempts: "maxAttempts",
		max_hold: "maxHold",
		on_wait: "onPlace",
		overdue_after: "overdueAfter",
		retry_delay: "retryDelay",
		start_within: "startWithin",
		timeZone: "zone",
		timezone: "zone",
		tz: "zone",
	},
	want: { mode: "shared" },
};

/** Throws if an option is misspelled. */
export function checkSpelling(call: keyof typeof SPELLINGS, options: unknown): void {
	if (typeof options !== "object" || options === null) return;

	for (const [wrong, right] of Object.entries(SPELLINGS[call])) {
		const value: unknown = Reflect.get(options, wrong);
		if (value === undefined || right in options) continue;

		// These are also common names for an application's own fields.
		if (wrong === "mode" && value !== "shared") continue;
		if (right === "zone" && !("cron" in options)) continue;

		const fix = wrong === "mode" ? "shared: true" : right;
		throw invalid("invalid_field", `There is no option ${wrong}. Use ${fix} instead.`);
	}
}
