// Starts background renewals in rounds, one for each turn of the event loop.
//
// A process that is short of CPU falls behind with its renewals. If all that are due started at
// once, each would open a connection, time out behind the others and be retried, and the process
// would lose every lease. In rounds, a late renewal waits without a connection or a timeout, and
// the process keeps as many leases as it has CPU time for.
//
// A round never waits for a response, so a slow or hung server delays no renewal.
import { nextTurn } from "./event-loop.js";

/** How many renewals start in one turn. */
export const ROUND_SIZE = 32;

/** The renewals that did not fit into the current round, oldest first. */
const waiting: (() => void)[] = [];
let startedInRound = 0;

/** Calls `start` at once if the current round has room, and otherwise in a later one. */
export function inRound(start: () => void): void {
	if (startedInRound === ROUND_SIZE) {
		waiting.push(start);
		return;
	}

	if (startedInRound === 0) void nextTurn().then(beginRound);
	startedInRound++;
	start();
}

function beginRound(): void {
	startedInRound = 0;
	for (const start of waiting.splice(0, ROUND_SIZE)) inRound(start);
}
