// Finds the locks that keep a job's run from starting.
//
// The server does not know which locks a job needs. It stores only the latest caller's reason,
// and "doubledutch run" gives one of these:
//
//   it is waiting for the lock "db,cache"
//   "db" is held by root@host-1 (backup.sh); …   for one of several locks
//   the lock is held by root@host-1 (backup.sh); …
//
// The last has no name. It usually means the lock of the job's name, and otherwise a lock of that
// holder. Any other reason is shown without a link.
import { request, resourcePath } from "./api.js";
import { isPaused, owner } from "./format.js";

/** @typedef {import("./types.js").Lock} Lock */

/**
 * Returns why the latest call could not start a run that is still due, if it has said so.
 * @param {import("./types.js").Task} task
 */
export function whyBlocked(task) {
  if (task.status === "running") return undefined;
  return task.runs?.find((run) => run.outcome === "open" && run.cannot_start)?.cannot_start;
}

/**
 * Returns the names of the locks that a reason refers to.
 * @param {string} taskName
 * @param {string} reason
 * @param {AbortSignal} signal
 * @returns {Promise<string[]>}
 */
export async function locksInTheWay(taskName, reason, signal) {
  const [, held] = /^"([^"\\]+)" is held/.exec(reason) ?? [];
  if (held) return [held];

  const [, awaited] = /^it is waiting for the lock "([^"\\]+)"$/.exec(reason) ?? [];
  if (awaited) return awaited.split(",");

  const [, holder] = /^the lock is held by ([^\s;]+)/.exec(reason) ?? [];
  if (!holder && !/^the lock /i.test(reason)) return [];

  /** @type {Lock} */
  const namesake = await request(resourcePath("locks", taskName), { signal });
  if (!holder) return namesake.blocked_for || isPaused(namesake) ? [taskName] : [];
  if (isHeldAsDescribed(namesake, reason)) return [taskName];

  const query = new URLSearchParams({ owner: holder, limit: "20" });
  /** @type {{locks: Lock[]}} */
  const { locks } = await request("v1/locks?" + query, { signal });
  return locks.filter((lock) => isHeldAsDescribed(lock, reason)).map((lock) => lock.name);
}

/** @param {Lock} lock @param {string} reason */
function isHeldAsDescribed(lock, reason) {
  return lock.holders.some((holder) =>
    [" ", ";"].some((end) => reason.startsWith(`the lock is held by ${owner(holder)}${end}`)),
  );
}
