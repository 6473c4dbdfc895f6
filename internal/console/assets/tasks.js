// The list of tasks, and the page of one task.
import { confirmAction } from "./actions.js";
import { resourcePath, request } from "./api.js";
import { h, replace, table, taskLink, visible } from "./dom.js";
import { duration, timestamp, owner, ticking, ownerCell } from "./format.js";
import { isAllowed } from "./identity.js";
import { findingList } from "./locks.js";
import { autoRefresh } from "./refresh.js";
import { runStrip, runTable } from "./task-runs.js";

/** @typedef {import("./types.js").Task} Task */

const pageSize = 50;
const colors = /** @type {Record<string, string>} */ ({ done: "good", failed: "bad" });

/** @param {Task} t @returns {[string, string]} the text and the color */
function describeStatus(t) {
  if (t.skipped) return ["skipped", "warn"];
  if (t.status === "unknown") return ["unknown: needs to be settled", "warn"];
  if (t.status === "open" && (t.claimable_in ?? 0) === 0 && t.attempt > 0) return ["open: awaiting retry", "warn"];
  // An old success must not look healthy.
  return [t.status, t.overdue && t.status === "done" ? "dim" : colors[t.status] ?? ""];
}

/** @param {Task} t */
function status(t) {
  const [text, color] = describeStatus(t);
  return h("span", {}, t.overdue && [h("span", { class: "tag bad" }, "overdue"), " "], h("span", { class: "tag " + color }, text));
}

/** @param {Task} t */
function attempts(t) { return t.max_attempts ? `${t.attempt} of ${t.max_attempts}` : t.attempt; }

/** @param {Task} t */
function next(t) {
  if (t.claimable_in !== undefined) return t.claimable_in > 0 ? h("span", {}, "in ", ticking(t.claimable_in, -1)) : "now";
  return t.status === "open" ? "now" : "–";
}

/** @param {NonNullable<Task["schedule"]>} s */
function describeSchedule(s) {
  return [
    s.cron === undefined ? `every ${duration(s.every ?? 0)}` : visible(`${s.cron} in ${s.zone ?? "UTC"}`),
    s.start_within && `start within ${duration(s.start_within)}`,
    s.overdue_after && `overdue after ${duration(s.overdue_after)}`,
  ].filter(Boolean).join(", ");
}

/**
 * Returns a button that reopens a failed run, or false if there is nothing that the user may retry.
 * @param {Task} t @param {() => void} done
 */
function retryButton(t, done) {
  const retry = () => {
    confirmAction({
      title: `Retry ${visible(t.name)}`,
      affected: ["The run gets all its attempts again. The server starts nothing itself: the next client that claims the task runs it."],
      fields: [],
      button: "Retry",
      send: async () => {
        // The fencing token prevents the request from reopening a later run.
        await request(resourcePath("tasks", t.name) + "/settle", { method: "POST", body: { verdict: "retry", token: t.token } });
        return "The task can be claimed again.";
      },
    }, done);
  };
  return t.status === "failed" && isAllowed("task", t.name) && h("button", { "data-key": "retry " + t.name, onclick: retry }, "Retry…");
}

/** @param {Task[]} tasks @param {() => void} refresh */
function taskTable(tasks, refresh) {
  return table("Tasks", ["Task", "Status", "Revision", "Attempt", "Owner", "Recent runs", "Started", "Next run"], tasks.map((t) => [
    taskLink(t.name), status(t), t.revision ?? "–", attempts(t), t.since ? ownerCell(t) : "–", t.runs?.length ? runStrip(t.runs) : "–",
    t.since ? timestamp(t.since) : "–", retryButton(t, refresh) || next(t)]));
}

/** @type {import("./types.js").View} */
export function tasksView(root, _parameter, signal) {
  const list = h("div"), buttons = h("div", { class: "row" });
  /** The cursor of each page up to the current one. @type {string[]} */
  let pages = [""];
  const go = (/** @type {string[]} */ to) => { pages = to; refresh(); };
  const restart = () => { go([""]); };
  const prefix = h("input", { type: "search", autocomplete: "off", spellcheck: "false", oninput: restart });
  const only = h("select", { onchange: restart }, [["", "All tasks"], ["scheduled", "Scheduled"], ["overdue", "Overdue"], ["failed", "Failed or unknown"]]
    .map(([value, label]) => h("option", { value }, label)));
  root.append(h("h1", {}, "Tasks and schedules"),
    h("div", { class: "search", role: "search" }, h("label", {}, "Name starts with", prefix), h("label", {}, "Show", only)), list, buttons);

  const refresh = autoRefresh(signal, "v1/events?of=tasks", async (signal) => {
    const query = new URLSearchParams({ limit: String(pageSize), runs: "true" });
    for (const [name, value] of Object.entries({ prefix: prefix.value, only: only.value, cursor: pages.at(-1) })) {
      if (value) query.set(name, value);
    }
    const { tasks, cursor: more } = /** @type {{tasks: Task[], cursor?: string}} */ (await request("v1/tasks?" + query.toString(), { signal }));
    const emptyText = more ? "No matches yet. More tasks remain to be searched." : prefix.value || only.value ? "No task matches." : "There are no tasks.";
    replace(list, tasks.length > 0 ? taskTable(tasks, refresh) : h("p", { class: "card" }, emptyText));
    replace(buttons,
      pages.length > 1 && h("button", { "data-key": "back", onclick: () => { go(pages.slice(0, -1)); } }, "Back"),
      more && h("button", { "data-key": "more", onclick: () => { go([...pages, more]); } }, "Next page"));
  });
}

/** @param {Task} t */
function facts(t) {
  /** @type {[string, import("./dom.js").Child][]} */
  const rows = [
    ["Status", status(t)], ["Schedule", t.schedule && describeSchedule(t.schedule)], ["Last success", t.last_success && timestamp(t.last_success)],
    ["Revision", t.revision], ["Attempt", attempts(t)],
    ["Owner", t.since && visible(owner(t))], ["Started", t.since && timestamp(t.since)], ["Ended", t.ended && timestamp(t.ended)],
    ["Task claim expires in", t.expires_in !== undefined && ticking(t.expires_in, -1)], ["Progress", t.progress && visible(t.progress)],
    ["Result", t.result && visible(t.result)], ["Error", t.error && visible(t.error)],
    ["Scheduled run", t.slot && h("span", {}, timestamp(t.slot.start), " to ", timestamp(t.slot.end))], ["Next run", next(t)],
    ["Waiters", t.queue_length], ["Waiting revisions", t.waiting_revisions?.join(", ")],
  ];
  return h("dl", { class: "facts card" }, rows.filter(([, value]) => value !== undefined && value !== false && value !== "")
    .flatMap(([label, value]) => [h("dt", {}, label), h("dd", {}, value)]));
}

/** @type {import("./types.js").View} */
export function taskView(root, name, signal) {
  const state = h("section"), history = h("section"), path = resourcePath("tasks", name);
  root.append(h("h1", {}, visible(name)), state, history);
  const refresh = autoRefresh(signal, path + "/events", async (signal) => {
    const [t, { runs }] = /** @type {[Task, {runs: import("./types.js").Run[]}]} */ (
      await Promise.all([request(path, { signal }), request(path + "/history", { signal })]));
    replace(state, t.attention && findingList(t.attention, false), facts(t), retryButton(t, refresh));
    replace(history, ...runs.length > 0 ? [h("h2", {}, "Runs"), runStrip(runs), runTable(runs)] : []);
  });
}
