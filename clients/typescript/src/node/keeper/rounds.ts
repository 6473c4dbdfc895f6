// Starts background renewals in rounds, one for each turn of the event loop.
//
// A process that is short of CPU falls behind with its renewals. If all that are due started at
// once, each would open a connection, time out behind the others and be retried, and the process
// would lose every lease. In rounds, a late renewal waits without a connection or a timeout, and
// the process keeps as many leases as it has CPU time for.
//
// Renewals start in order, except that one whose lease is about to expire goes last. Otherwise a
// long queue would spend all its time on renewals that come too late, and every lease would become
// as late.
//
// The application's event loop uses rounds only while the renewal thread is making progress. If the
// thread cannot run or cannot connect, the loop renews alone, and the application's own code sets
// the length of its turns. With turns of half a second, rounds would allow only 64 renewals a
// second, although the process has time for more.
//
// A round never waits for a response, so a slow or hung server delays no renewal.
import type { PacedRenewal } from "../../transport/platform.js";
import { nextTurn } from "../event-loop.js";

/** How many renewals start in one turn. */
export const ROUND_SIZE = 32;

/** The renewals that did not fit into the current round, oldest first. */
const waiting: PacedRenewal[] = [];
const late: PacedRenewal[] = [];
let startedInRound = 0;

/** Starts a renewal at once if the current round has room, and otherwise in a later one. */
export function inRound(renewal: PacedRenewal): void {
	if (startedInRound < ROUND_SIZE) admit(renewal);
	else waiting.push(renewal);
}

function admit(renewal: PacedRenewal): void {
	if (startedInRound === 0) void nextTurn().then(beginRound);
	startedInRound++;
	renewal.start();
}

function beginRound(): void {
	startedInRound = 0;
	while (startedInRound < ROUND_SIZE) {
		const renewal = waiting.shift();
		if (!renewal) break;

		if (renewal.isLate()) late.push(renewal);
		else admit(renewal);
	}

	for (const renewal of late.splice(0, ROUND_SIZE - startedInRound)) admit(renewal);
}
