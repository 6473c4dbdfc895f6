// Says whether the page is live and, if not, why and how old its data is.
//
// The page is live only after a refresh in which a quorum confirmed every read. Without a quorum, a
// node still serves stale reads to some callers and nothing to others. The page then shows the
// node's last state, or keeps what it had. Either way, it gets a banner and its clocks stop.
import { ApiError, request } from "./api.js";
import { h, replace, visibleProse } from "./dom.js";
import { ticking } from "./format.js";
import { retryIdentity } from "./identity.js";

/** A node that has not caught up since it started reports an age of centuries. In seconds. */
const unknownAge = 1e9;

/**
 * When the view's data was last known to be current, on the clock of performance.now().
 * @type {number | "no data" | "unknown"}
 */
let currentAt = "no data";

/** Whether data that no quorum has confirmed has arrived since the latest refresh started. */
let hasUnconfirmedData = false;

/** Whether the server has denied a read since the latest refresh that succeeded. */
let isDenied = false;

/**
 * Sets the status in the header. Unless it is good, the page shows nothing green and stops its
 * clocks.
 * @param {string} text
 * @param {"good" | "warn" | "bad" | "dim"} kind
 */
export function setStatus(text, kind) {
  document.body.classList.toggle("stale", kind !== "good");

  const element = document.getElementById("live");
  if (element && element.textContent !== text) {
    element.textContent = text;
    element.className = "live " + kind;
  }
}

export const isLive = () => !document.body.classList.contains("stale");

const banner = /** @type {HTMLElement} */ (document.getElementById("notice"));
const bannerCause = h("span");
const bannerAge = h("span", { "aria-live": "off" }); // a screen reader would announce each second
banner.append(bannerCause, " ", bannerAge);

/**
 * Marks the page as not live.
 * @param {string} status for the header
 * @param {string} cause for the banner, which adds the age of the data
 * @param {"warn" | "bad"} [kind]
 */
export function markStale(status, cause, kind = "bad") {
  setStatus(status, kind);
  banner.hidden = false;
  if (bannerCause.textContent !== cause) bannerCause.textContent = cause;
  replace(bannerAge, ...describeAge());
}

function describeAge() {
  if (currentAt === "no data") return [];
  if (currentAt === "unknown") return ["The age of the data on this page is unknown."];
  return ["The data on this page is ", ticking((performance.now() - currentAt) / 1000), " old."];
}

function markNoQuorum() {
  markStale("no quorum", "This node has no quorum. Try the console of another node.");
}

/**
 * Reports that the view is about to show data that no quorum has confirmed.
 * @param {number} age in seconds
 */
export function markUnconfirmed(age) {
  hasUnconfirmedData = true;
  currentAt = age < unknownAge ? performance.now() - age * 1000 : "unknown";
  markNoQuorum();
}

/** Call it when the page is emptied for another view. */
export function forgetData() {
  currentAt = "no data";
  banner.hidden = true;
}

/** @param {unknown} error */
const isUnavailable = (error) => error instanceof ApiError && error.code === "unavailable";

/**
 * Performs a linearizable read, and falls back to a stale read while the node has no quorum.
 * @param {string} path
 * @param {AbortSignal} signal
 * @returns {Promise<any>}
 */
export async function read(path, signal) {
  try {
    return await request(path, { signal });
  } catch (error) {
    if (!isUnavailable(error)) throw error;
  }

  const stalePath = path + (path.includes("?") ? "&" : "?") + "consistency=stale";
  const response = await request(stalePath, { signal });
  markUnconfirmed(response.age);
  return response;
}

/**
 * Runs one refresh of a view, and shows its outcome. It fires "denied" at the window when the user
 * has lost the permission to read the view.
 * @param {import("./types.js").Refresh} refresh
 * @param {AbortSignal} signal
 */
export async function refreshAndReport(refresh, signal) {
  const started = performance.now();
  hasUnconfirmedData = false;
  try {
    await refresh(signal);
  } catch (error) {
    if (signal.aborted) return;

    if (error instanceof ApiError && error.status === 403 && !isDenied) {
      isDenied = true;
      dispatchEvent(new Event("denied"));
    }
    markFailure(error);
    return;
  }

  isDenied = false;
  if (signal.aborted || hasUnconfirmedData) return;

  currentAt = started;
  banner.hidden = true;
  setStatus("live", "good");
  retryIdentity();
}

/**
 * The server words some errors for writes ("Nothing was changed"), so those get their own text.
 * @param {unknown} error of a read
 */
function markFailure(error) {
  if (isUnavailable(error)) {
    markNoQuorum();
  } else if (error instanceof TypeError) {
    // This is how fetch reports a network failure.
    markStale("not connected", "Cannot reach the server. Retrying…");
  } else if (error instanceof ApiError && error.code === "overloaded") {
    markStale("request rejected", "The server is overloaded. Retrying…", "warn");
  } else if (error instanceof ApiError && error.status < 500) {
    markStale("request rejected", visibleProse(error.message), "warn");
  } else {
    markStale("not connected", error instanceof Error ? error.message : String(error));
  }
}
