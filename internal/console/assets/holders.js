// Prepares the leases in a response for display.
import { secondsSince } from "./api.js";

/**
 * Leaves one entry for each holder, whose held_for agrees with its since.
 *
 * The server lists each lock key of a reentrant lease. They share a fencing token, and the first is
 * the oldest. It measures held_for in cluster time, which is paused during an outage.
 *
 * @param {Pick<import("./types.js").Lock, "holders" | "holder_count" | "slots">} lock
 * @param {number} [age] of the stale read that returned the lock, in seconds
 */
export function prepareHolders(lock, age = 0) {
  const listed = lock.holders.length;
  lock.holders = distinctBy(lock.holders, (holder) => holder.token);

  // The server may have omitted further lock keys, but an exclusive lock has only one holder.
  const isExclusive = lock.slots === undefined && lock.holders[0]?.mode === "exclusive";
  lock.holder_count = isExclusive ? 1 : lock.holder_count - listed + lock.holders.length;

  for (const holder of lock.holders) {
    holder.held_for = Math.max(holder.held_for, secondsSince(holder.since) - age);
  }
}

/**
 * Returns the first item with each key.
 * @template Item
 * @param {Item[]} items
 * @param {(item: Item) => unknown} keyOf
 */
export function distinctBy(items, keyOf) {
  const seen = new Set();
  return items.filter((item) => {
    const isFirst = !seen.has(keyOf(item));
    seen.add(keyOf(item));
    return isFirst;
  });
}
