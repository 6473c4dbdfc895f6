// The task views: status, attempts, results and the next scheduled run.
import { resourcePath, request } from "./api.js";
import { h, replace, table, visible } from "./dom.js";
import { timestamp, owner, ticking, ownerCell } from "./format.js";
import { autoRefresh } from "./refresh.js";

/** @typedef {import("./types.js").Task} Task */

const colors = /** @type {Record<string, string>} */ ({ done: "good", failed: "bad", unknown: "warn" });

/** @param {Task} t */
function status(t) {
  const stuck = t.status === "open" && (t.claimable_in ?? 0) === 0 && t.attempt > 0;
  return h("span", { class: "tag " + (stuck ? "warn" : colors[t.status] ?? "") }, stuck ? "open: awaiting retry" : t.status === "unknown" ? "unknown: needs to be settled" : t.status);
}

/** @param {Task} t */
function link(t) {
  return h("a", { href: "#/task/" + encodeURIComponent(t.name), "data-key": t.name, class: "wrap" }, visible(t.name));
}

/** @param {Task} t */
function next(t) {
  if (t.claimable_in !== undefined) return t.claimable_in > 0 ? h("span", {}, "in ", ticking(t.claimable_in, -1)) : "now";
  return t.status === "open" ? "now" : "–";
}

/** @type {import("./types.js").View} */
export function tasksView(root, _parameter, signal) {
  const list = h("div"), buttons = h("div", { class: "row" });
  root.append(h("h1", {}, "Tasks and schedules"), list, buttons);
  /** @type {string[]} */
  let pages = [""];
  const refresh = autoRefresh(signal, "v1/events?of=tasks", async (signal) => {
    const cursor = pages.at(-1);
    const { tasks, cursor: more } = /** @type {{tasks: Task[], cursor?: string}} */ (
      await request("v1/tasks?limit=50" + (cursor ? "&cursor=" + encodeURIComponent(cursor) : ""), { signal }));
    replace(list, tasks.length === 0 ? h("p", { class: "card" }, "There are no tasks.")
      : table("Tasks", ["Task", "Status", "Revision", "Attempt", "Owner", "Started", "Ended", "Next run"], tasks.map((t) => [
        link(t), status(t), t.revision ?? "–", t.max_attempts ? `${t.attempt} of ${t.max_attempts}` : t.attempt, t.since ? ownerCell(t) : "–", t.since ? timestamp(t.since) : "–", t.ended ? timestamp(t.ended) : "–", next(t)])));
    replace(buttons,
      pages.length > 1 && h("button", { "data-key": "back", onclick: () => { pages = pages.slice(0, -1); refresh(); } }, "Back"),
      more && h("button", { "data-key": "more", onclick: () => { pages = [...pages, more]; refresh(); } }, "Next page"));
  });
}

/** @type {import("./types.js").View} */
export function taskView(root, name, signal) {
  const facts = h("div");
  root.append(h("h1", {}, visible(name)), facts);
  autoRefresh(signal, "", async (signal) => {
    const t = /** @type {Task} */ (await request(resourcePath("tasks", name), { signal }));
    /** @type {[string, import("./dom.js").Child][]} */
    const rows = [
      ["Status", status(t)], ["Revision", t.revision], ["Attempt", t.max_attempts ? `${t.attempt} of ${t.max_attempts}` : t.attempt],
      ["Owner", t.since && visible(owner(t))], ["Started", t.since && timestamp(t.since)], ["Ended", t.ended && timestamp(t.ended)],
      ["Task claim expires in", t.expires_in !== undefined && ticking(t.expires_in, -1)], ["Progress", t.progress && visible(t.progress)],
      ["Result", t.result && visible(t.result)], ["Error", t.error && visible(t.error)],
      ["Scheduled run", t.slot && h("span", {}, timestamp(t.slot.start), " to ", timestamp(t.slot.end))], ["Next run", next(t)], ["Waiters", t.queue_length],
    ];
    replace(facts, h("dl", { class: "facts card" }, rows.filter(([, value]) => value !== undefined && value !== false && value !== "")
      .flatMap(([label, value]) => [h("dt", {}, label), h("dd", {}, value)])));
  });
}
