// The button that settles a run, and its dialog.
import { resourcePath, request } from "./api.js";
import { confirmAction, nameField, rememberName } from "./dialog.js";
import { h, visible } from "./dom.js";
import { timeText } from "./format.js";
import { isAllowed } from "./identity.js";
import { checkPauses, pauseLines, reloadJob } from "./task-pauses.js";

/** @typedef {import("./types.js").Task} Task */

/** The label of each verdict, and its confirmation. @type {Record<string, [string, string]>} */
const verdicts = {
  retry: ["Run it again, when the next host calls", "The task can be claimed again."],
  done: ["Mark it as done: the work has been done", "The task is done."],
  failed: ["Mark it as failed, and do not repeat it", "The task has failed."],
};

/**
 * Says which run a verdict changes. That need not be the run that "Task overdue" names.
 * @param {import("./types.js").RunToSettle} run
 */
function describeRun({ outcome, scheduled }) {
  if (outcome === "missed") {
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
  const run = task.to_settle;
  if (!run || !isAllowed("task", task.name)) return false;

  const { outcome, fencing_token: token } = run;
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
