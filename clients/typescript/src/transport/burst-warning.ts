// Explains the failures that a burst of TLS handshakes can cause, which look like an outage.
// The asyncio and Java clients have the same rule and wording. See docs/adr/0038-bursts.md.
import { type Log, logSafely } from "../values/log.js";

/** The fewest HTTPS requests in flight that count as a burst. */
const MIN_BURST = 32;

/** A failure that a burst can cause. */
export type Symptom = "a call got no response" | "a lease expired";

/** The state of all clients, which share the CPU. `inFlight` counts their HTTPS requests. */
export const burst = { inFlight: 0, hasWarned: false };

/** Logs a warning if a burst is in progress, once per process. Never throws. */
export function warnIfBurst(symptom: Symptom, log: Log | undefined): void {
	if (burst.hasWarned || burst.inFlight < MIN_BURST) return;
	burst.hasWarned = true;

	const message =
		`${symptom} while ${burst.inFlight} HTTPS requests were in flight. ` +
		"If the servers and the network were healthy, this process may lack the CPU for so many " +
		"TLS handshakes: bound its concurrent calls, for example to eight.";

	// The logger runs once the call or lease has ended.
	void Promise.resolve().then(() => logSafely(log, "warn", message));
}
