// The button that settles a run, and its dialog.
import { resourcePath, request } from "./api.js";
import { confirmAction, nameField, rememberName } from "./dialog.js";
import { h, visible } from "./dom.js";
import { timeText } from "./format.js";
import { isAllowed } from "./identity.js";
import { checkPauses, pauseLines, reloadJob } from "./task-pauses.js";
import { awaitsRetry } from "./task-runs.js";

/** @typedef {import("./types.js").Task} Task */

/** The label of each verdict, and its confirmation. @type {Record<string, [string, string]>} */
const verdicts = {
  retry: ["Run it again, when the next host calls", "The task can be claimed again."],
  done: ["Mark it as done: the work has been done", "The task is done."],
  failed: ["Mark it as failed, and do not repeat it", "The task has failed."],
};

/**
 * Returns the fencing token of the run that a task's findings advise settling, or NaN.
 * @param {Task} task
 */
function advisedToken(task) {
  const advice = task.attention?.map((finding) => finding.advice).join(" ") ?? "";
  return Number(/task settle \S+ \w+ --token (\d+)/.exec(advice)?.[1]);
}

/**
 * Returns the run that an operator can settle, if any. Its fencing token prevents the request from
 * settling a later run. The first of these that exists is the result:
 *
 * 1. The run that the findings on the task's page advise settling.
 * 2. A scheduled run in the history whose outcome is unknown.
 * 3. A scheduled run that awaits its retry, unless the job is running or has been triggered.
 * 4. The task itself, if its outcome is unknown.
 * 5. The task itself, if it has failed, or is a job that awaits its retry.
 * 6. The missed run of an overdue job that is not running. It has a fencing token only if the run
 *    that is due now has had an attempt, and has not succeeded.
 *
 * The list of tasks has neither findings nor the fencing tokens of past runs, so it starts at 4.
 *
 * @param {Task} task
 * @returns {{outcome: string, token?: number | undefined, scheduled?: string | undefined} | undefined}
 */
function runToSettle(task) {
  const attempted =
    task.runs?.filter((run) => run.scheduled && run.token && run.attempts > 0) ?? [];
  const isIdle = task.status !== "running" && !task.requested;
  const advised = advisedToken(task);
  const fromHistory =
    attempted.find((run) => run.token === advised) ??
    attempted.find((run) => run.outcome === "unknown") ??
    (isIdle ? attempted.find(awaitsRetry) : undefined);
  if (fromHistory) return fromHistory;

  const current = { token: task.token, scheduled: task.slot?.start };
  if (task.status === "unknown") return { outcome: "unknown", ...current };
  const jobAwaitsRetry = isIdle && task.outcome === "open" && task.attempt > 0;
  if (task.outcome === "failed" || task.status === "failed" || jobAwaitsRetry) {
    return { outcome: "failed", ...current };
  }

  if (!task.overdue || task.status === "running") return undefined;
  const isDue = task.slot !== undefined && Date.parse(task.slot.end) > Date.now();
  const hasSucceeded = task.status === "done" && !task.skipped;
  const hasAttemptToSettle = isDue && task.attempt > 0 && !hasSucceeded;
  return hasAttemptToSettle ? { outcome: "missed", ...current } : { outcome: "missed" };
}

/**
 * Says which run a verdict changes. That need not be the run that "Task overdue" names.
 * @param {NonNullable<ReturnType<typeof runToSettle>>} run
 */
function describeRun({ outcome, token, scheduled }) {
  if (outcome === "missed" && !token) {
    return (
      "A retry starts the latest scheduled run. Marking as done applies to the latest overdue run " +
      "that can no longer start, or else to the one that is due."
    );
  }

  const name = scheduled ? `The run of ${timeText(scheduled)}` : "The run";
  return outcome === "unknown"
    ? `${name} ended without a result, so the work may or may not have been done. Find out first.`
    : `${name} has not succeeded.`;
}

/** @param {string} outcome of the run to settle */
function verdictField(outcome) {
  const choices = outcome === "unknown" ? ["retry", "done", "failed"] : ["retry", "done"];
  const select = h(
    "select",
    { name: "verdict", required: true },
    h("option", { value: "" }, "Choose…"),
    choices.map((value) => h("option", { value }, verdicts[value]?.[0])),
  );
  return h("label", {}, "Verdict", select);
}

/**
 * Returns a button that settles a task, or false if there is nothing that the user may settle.
 * @param {Task} task
 * @param {() => void} done
 */
export function settleButton(task, done) {
  const run = runToSettle(task);
  if (!run || !isAllowed("task", task.name)) return false;

  const { outcome, token } = run;
  const record = task.schedule ? "history" : "server log";
  const settle = () => {
    confirmAction(
      {
        title: `Settle ${visible(task.name)}`,
        affected: [
          describeRun(run),
          ...pauseLines(task).map((line) => line + " A retry ignores that pause."),
          "The server starts nothing itself: the next client that claims the task runs it.",
        ],
        fields: [verdictField(outcome), nameField(`recorded in the ${record} and the audit log`)],
        button: "Settle",
        send: async (values, signal) => {
          const { verdict = "", owner } = values;
          rememberName(values);
          if (verdict === "retry" && task.schedule) {
            // Settling need not run anything, so even a pause that the dialog lists is confirmed.
            const current = await reloadJob(task.name, signal);
            checkPauses(current, [], values, "Run the job although it is paused");
          }

          const { scheduled } = await request(resourcePath("tasks", task.name) + "/settle", {
            method: "POST",
            body: { verdict, token, owner },
            signal,
          });

          const confirmation = verdicts[verdict]?.[1] ?? "";
          if (!scheduled) return confirmation;
          return `${confirmation} This applies to the run of ${timeText(scheduled)}.`;
        },
      },
      done,
    );
  };

  return h("button", { "data-key": "settle " + task.name, onclick: settle }, "Settle…");
}
