// The overview (diagnostics and a paginated list of locks) and the elections view.
import { read, request } from "./api.js";
import { h, lockLink, replace, table, taskLink, visible } from "./dom.js";
import { count, formatMode, lastRenewal, permitUsage, ticking, ownerCell } from "./format.js";
import { autoRefresh } from "./refresh.js";

/** @typedef {import("./types.js").Lock} Lock */
/** @typedef {import("./types.js").Finding} Finding */

const pageSize = 50;
// The overview shows the first findings, and uses the others to mark the locks in its list.
const shownFindings = 20, maxFindings = 200;
// Prefix of form field names. A field named "contains" would shadow the form's contains method.
const fieldPrefix = "by-";

const titles = /** @type {Record<string, string>} */ ({
  deadlock: "Deadlock prevented", not_renewing: "Holder is not renewing", blocking_subtree: "Subtree lock blocks clients",
  long_hold: "Held longer than usual", expiring: "About to expire", lost_lease: "Lease lost",
  long_queue: "Long queue", short_ttl: "TTL too short", polling: "Clients are polling",
  task_overdue: "Task overdue", task_failed: "Task failed", task_name_reused: "Two schedules share a task",
});

/** @param {Finding} f */
function title(f) {
  const hasNoHistory = f.kind === "long_hold" && f.figures["usual"] === 0;
  return hasNoHistory ? "Held for a long time" : titles[f.kind] ?? f.kind;
}

/**
 * Omits that a lease is long if its holder is not renewing, which explains it.
 * @param {Finding[]} findings
 */
function withoutImplied(findings) {
  const silent = new Set(findings.filter((f) => f.kind === "not_renewing").map((f) => f.lock));
  return findings.filter((f) => f.kind !== "long_hold" || !silent.has(f.lock));
}

/** @param {AbortSignal} signal @returns {Promise<import("./types.js").Attention>} */
const loadFindings = (signal) => request("v1/attention?limit=" + maxFindings, { signal });

/**
 * Renders diagnostic findings as a list. If linked is true, each item links to its lock.
 * @param {Finding[]} findings
 * @param {boolean} linked
 */
export function findingList(findings, linked) {
  return h("ul", { class: "findings" }, withoutImplied(findings).slice(0, shownFindings).map((f) => h("li", { class: "card " + f.kind },
    h("h3", {}, title(f), linked && f.lock !== undefined && [": ", (f.task ? taskLink : lockLink)(f.lock, f.kind)]),
    h("p", { class: "wrap" }, visible(f.text)),
    h("p", { class: "dim" }, f.advice))));
}

/** @type {import("./types.js").View} */
export function locksView(root, _parameter, signal) {
  const attention = h("div", { "aria-live": "polite" });
  const summary = h("p", { class: "dim" });
  root.append(h("h1", {}, "Diagnostics"), summary, attention, h("h2", {}, "All locks"));
  const refresh = listing(root, signal, {}, "No locks to show.");
  autoRefresh(signal, "v1/events?of=locks", async (signal) => {
    const a = await loadFindings(signal);
    replace(summary, `Checked ${count(a.locks, "lock")}`, a.age > 5 && ` (${Math.round(a.age)} s behind the cluster)`, ".");
    replace(attention, a.findings.length > 0 ? findingList(a.findings, true) : h("p", { class: "card healthy" }, "No problems found."));
    await refresh(signal, a.findings);
  });
}

/** @type {import("./types.js").View} */
export function electionsView(root, _parameter, signal) {
  root.append(h("h1", {}, "Elections"),
    h("p", { class: "dim" }, "An election is a lock whose holder is the leader. This page lists the locks for which a client campaigns, or that the CLI acquires with --election."));
  const refresh = listing(root, signal, { elections: "true" }, "There are no elections.");
  autoRefresh(signal, "v1/events?of=locks", async (signal) => { await refresh(signal, (await loadFindings(signal)).findings); });
}

/**
 * Adds a search form and a page of locks to root. Returns a function that reloads the page, and
 * marks the locks that the given findings are about.
 * @param {HTMLElement} root
 * @param {AbortSignal} signal
 * @param {Record<string, string>} fixed query parameters to send with every request
 * @param {string} emptyText shown if there are no locks
 */
function listing(root, signal, fixed, emptyText) {
  const result = h("div");
  const buttons = h("div", { class: "row" });
  /** The cursor of each page up to the current one. @type {string[]} */
  let pages = [""];
  /** @type {Finding[]} */
  let findings = [];
  const field = (/** @type {string} */ name, /** @type {string} */ label) =>
    h("label", {}, label, h("input", { type: "search", name: fieldPrefix + name, autocomplete: "off", spellcheck: "false", oninput: search }));
  const form = h("form", { class: "search", role: "search", onsubmit: (/** @type {Event} */ e) => { e.preventDefault(); search(); } },
    field("contains", "Name contains"), field("prefix", "Name starts with"), field("owner", "Holder or waiter"));
  root.append(form, result, buttons);

  let timer = 0;
  function search() {
    clearTimeout(timer);
    timer = setTimeout(() => { pages = [""]; void reload(); }, 250);
  }
  async function reload() {
    try { await refresh(signal, findings); } catch { /* the next refresh reports the error */ }
  }
  /** @param {AbortSignal} signal @param {Finding[]} latest */
  async function refresh(signal, latest) {
    findings = latest;
    const query = new URLSearchParams({ ...fixed, limit: String(pageSize) });
    const filters = [...new FormData(form)].filter(([, value]) => value);
    for (const [name, value] of filters) query.set(name.slice(fieldPrefix.length), String(value));
    const cursor = pages.at(-1);
    if (cursor) query.set("cursor", cursor);
    const requestedPages = pages;
    const { locks, cursor: next } = /** @type {{locks: Lock[], cursor?: string}} */ (await read("v1/locks?" + query.toString(), signal));
    if (signal.aborted || requestedPages !== pages) return;
    replace(result, locks.length > 0 ? lockTable(locks, findings) : h("p", { class: "card" }, next ? "No matches yet. More locks remain to be searched." : filters.length > 0 ? "No lock matches." : emptyText));
    replace(buttons,
      pages.length > 1 && h("button", { type: "button", "data-key": "back", onclick: () => { pages = pages.slice(0, -1); void reload(); } }, "Back"),
      next && h("button", { type: "button", "data-key": "more", onclick: () => { pages = [...pages, next]; void reload(); } }, locks.length > 0 ? "Next page" : "Continue search"));
  }
  return refresh;
}

/** @param {Lock[]} locks @param {Finding[]} findings most important first */
function lockTable(locks, findings) {
  const tag = (/** @type {string} */ text, kind = "") => [" ", h("span", { class: "tag " + kind }, text)];
  return table("Locks", ["Lock", "Holder", "Mode", "Held for", "Renewed", "Expires in", "Waiters"], locks.map((l) => {
    const first = l.holders[0], finding = findings.find((f) => !f.task && f.lock === l.name);
    return [
      h("span", {}, lockLink(l.name), l.tree && tag("subtree"), l.election && tag("election"), finding && tag(title(finding), "warn")),
      first ? ownerCell(first, l.holder_count > 1 ? ` and ${l.holder_count - 1} more` : "") : l.blocked_by ? "none (blocked)" : "none",
      l.slots ? permitUsage(l) : first ? formatMode(first, l) : "–",
      first ? ticking(first.held_for) : "–",
      first ? lastRenewal(first) : "–",
      first ? ticking(first.expires_in, -1) : "–",
      l.blocking ? `${l.queue_length.toLocaleString()} (+${l.blocking.toLocaleString()} blocked)` : l.queue_length > 0 ? l.queue_length.toLocaleString() : "–",
    ];
  }));
}
