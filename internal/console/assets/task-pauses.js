// The pauses of a job: how they are shown, and the check that an action overrides none unseen.
import { ApiError, resourcePath, request } from "./api.js";
import { Warning } from "./dialog.js";
import { h, table, visible, visibleProse } from "./dom.js";
import { timestamp, timeText } from "./format.js";

/** @typedef {import("./types.js").Task} Task */
/** @typedef {import("./types.js").Pause} Pause */

/** Returns the pauses that are in effect, ordered by their ends. @param {Task} task */
export const lastingPauses = (task) =>
  task.paused ? [...(task.other_pauses ?? []), task.paused] : [];

/** @param {Pause[]} pauses @param {Pause[]} others */
export function withoutPauses(pauses, others) {
  const excluded = new Set(others.map((pause) => JSON.stringify(pause)));
  return pauses.filter((pause) => !excluded.has(JSON.stringify(pause)));
}

/** @param {Pause[]} pauses */
export const describePauses = (pauses) => pauses.map(describePause).join("; and ");

/** Returns a sentence for each pause that is in effect. @param {Task} task */
export const pauseLines = (task) =>
  lastingPauses(task).map((pause) => `The job is paused ${describePause(pause)}.`);

/**
 * Continues a sentence that ends in "paused".
 * @param {Pause} pause
 */
export function describePause({ by, until, reason }) {
  const end = until ? timeText(until) : "it is resumed";
  return `by ${visible(by)} until ${end}` + (reason ? ": " + visibleProse(reason) : "");
}

/** @param {Pause[]} pauses */
export function pauseTable(pauses) {
  return table(
    "Pauses",
    ["From", "Until", "Paused by", "Reason", "Resumed by"],
    pauses.map((pause) => [
      timestamp(pause.since),
      pause.until ? timestamp(pause.until) : "it is resumed",
      visible(pause.by),
      pause.reason ? h("span", { class: "wrap" }, visibleProse(pause.reason)) : "–",
      pause.resumed_by ? visible(pause.resumed_by) : "–",
    ]),
  );
}

/**
 * Reloads a job. A failure must not read as if the action had been sent.
 * @param {string} name
 * @param {AbortSignal} signal
 * @returns {Promise<Task>}
 */
export async function reloadJob(name, signal) {
  try {
    return await request(resourcePath("tasks", name), { signal });
  } catch (error) {
    if (error instanceof ApiError && error.status < 500) throw error;
    throw new Error("Nothing was changed, because the job's state could not be read. Try again.", {
      cause: error,
    });
  }
}

/**
 * Throws a warning if a job has a pause that the user has neither seen nor confirmed. A dialog can
 * stay open while another operator pauses the job with the reason "DO NOT RUN", and the server
 * would still accept a trigger, a retry or a resume.
 * @param {Task} current the job as it is now
 * @param {Pause[]} seen
 * @param {Record<string, string>} values of the dialog
 * @param {string} label of the checkbox that confirms the warning
 */
export function checkPauses(current, seen, values, label) {
  const unseen = withoutPauses(lastingPauses(current), seen);
  const subject = JSON.stringify(unseen);
  if (unseen.length === 0 || values["confirmed"] === subject) return;

  const message = `Nothing was changed, because the job has been paused ${describePauses(unseen)}.`;
  throw new Warning(message, label, subject);
}
