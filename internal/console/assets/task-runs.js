// The past runs of a task, as a strip of boxes and as a table.
import { h, table, visible, visibleProse } from "./dom.js";
import { count, duration, ownerCell, timestamp, timeText, withLocalTimes } from "./format.js";

/** @typedef {import("./types.js").Run} Run */

const colors = /** @type {Record<string, string>} */ ({
  succeeded: "good",
  failed: "bad",
  missed: "bad",
  skipped: "warn",
  unknown: "warn",
  open: "warn",
  outdated: "dim",
});

/**
 * Reports whether an attempt of a run has failed, and another can start.
 * @param {Run} run
 */
export const awaitsRetry = (run) => run.outcome === "open" && run.attempts > 0;

/**
 * Returns the number of a task's latest attempt, as its history counts it.
 * @param {import("./types.js").Task} task
 */
export function attemptNumber(task) {
  const current = task.runs?.find(
    (run) => run.scheduled === task.slot?.start && run.revision === task.revision,
  );
  return Math.max(task.attempt, current?.attempts ?? 0);
}

/** @param {Run} run */
function label(run) {
  return run.scheduled ? timeText(run.scheduled) : `Revision ${run.revision ?? ""}`;
}

/**
 * Creates one box per run, the newest on the right. Outcomes differ in their fill as well as in
 * their color.
 * @param {Run[]} runs newest first
 */
export function runStrip(runs) {
  const succeeded = runs.filter((run) => run.outcome === "succeeded").length;
  const latest = runs[0]?.outcome ?? "none";
  const summary = `${succeeded} of ${count(runs.length, "run")} succeeded. Latest: ${latest}.`;

  const boxes = [...runs].reverse().map((run) =>
    h("span", {
      class: `${run.outcome} ${colors[run.outcome] ?? ""}`,
      title: `${label(run)}: ${run.outcome}`,
    }),
  );
  return h("span", { class: "runs", role: "img", "aria-label": summary }, boxes);
}

/** @param {Run} run */
function resultCell(run) {
  const message = run.result ?? run.error ?? "";
  const text = [
    run.triggered_by && "manual run, triggered by " + visible(run.triggered_by),
    run.triggered_by && run.token && run.attempts === 0 && "shares a scheduled run's attempt",
    run.cannot_start && "could not start: " + visibleProse(run.cannot_start),
    run.outcome === "skipped" ? withLocalTimes(message) : visibleProse(message),
    run.settled_by && "settled by " + visible(run.settled_by),
    run.earlier_error && "earlier error: " + visibleProse(run.earlier_error),
  ]
    .filter(Boolean)
    .join("; ");

  return text ? h("span", { class: "wrap" }, text) : "–";
}

/** @param {Run[]} runs */
export function runTable(runs) {
  const rows = runs.map((run) => [
    run.scheduled ? timestamp(run.scheduled) : label(run),
    h(
      "span",
      { class: "tag " + (colors[run.outcome] ?? "") },
      awaitsRetry(run) ? "awaiting retry" : run.outcome,
    ),
    run.attempts || "–",
    run.started ? ownerCell(run) : "–",
    run.started ? timestamp(run.started) : "–",
    run.duration === undefined ? "–" : duration(run.duration),
    resultCell(run),
  ]);

  return table(
    "Runs",
    ["Run", "Outcome", "Attempts", "Owner", "Started", "Duration", "Result or error"],
    rows,
  );
}
