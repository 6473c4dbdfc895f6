// Refreshes a view when the server reports an event, and every few seconds otherwise.
import { streamEvents, ApiError } from "./api.js";

const idleInterval = 5000; // ms between refreshes while there are no events
const minInterval = 1000; // minimum ms between refreshes
const maxEvents = 5000; // events between refreshes above which the stream is closed for a while

/** Whether the first view has been rendered. Tests read the "first-view" performance mark. */
let rendered = false;

/** @param {number} ms @param {AbortSignal} signal */
function sleep(ms, signal) {
  return new Promise((resolve) => {
    const end = () => {
      clearTimeout(timer);
      signal.removeEventListener("abort", end);
      resolve(undefined);
    };
    const timer = setTimeout(end, ms);
    signal.addEventListener("abort", end);
  });
}

/** @param {string} text @param {string} [kind] */
function setStatus(text, kind = "") {
  const element = document.getElementById("live");
  if (element && element.textContent !== text) {
    element.textContent = text;
    element.className = "live " + kind;
  }
}

/** @param {string} text */
export function notice(text) {
  const element = document.getElementById("notice");
  if (!element) return;
  element.hidden = text === "";
  if (element.textContent !== text) element.textContent = text;
}

/**
 * Calls refresh repeatedly until signal is aborted. It pauses while the tab is hidden, because a
 * browser allows only six connections to a server across all tabs.
 * @param {AbortSignal} signal
 * @param {string} events path of the event stream that triggers refreshes, or ""
 * @param {(signal: AbortSignal) => Promise<void>} refresh its signal is also aborted when the tab is hidden
 * @returns {() => void} requests a refresh
 */
export function autoRefresh(signal, events, refresh) {
  let wake = () => {};
  let eventCount = 0;
  const onEvent = () => { eventCount++; wake(); };
  let active = new AbortController();
  const restart = () => {
    active.abort();
    if (document.hidden || signal.aborted) return;
    active = new AbortController();
    if (events) void listen(active.signal, events, onEvent, () => eventCount);
    void poll(active.signal);
  };
  /** @param {AbortSignal} signal */
  async function poll(signal) {
    // The server caches results briefly, so a refresh that an event triggered may return older
    // data. Such a refresh is followed by another one.
    let triggered = false;
    while (!signal.aborted) {
      eventCount = 0;
      try {
        await refresh(signal);
        notice("");
        setStatus("live", "good");
        if (!rendered) performance.mark("first-view");
        rendered = true;
      } catch (e) {
        if (signal.aborted) return;
        if (e instanceof ApiError && e.status < 500) setStatus("request rejected", "warn");
        else setStatus("not connected", "bad");
        notice(e instanceof TypeError ? "Cannot reach the server. Retrying…" : e instanceof Error ? e.message : String(e));
      }
      await sleep(minInterval, signal);
      const settled = eventCount === 0 && !triggered;
      triggered = eventCount > 0;
      if (settled && !signal.aborted) {
        await Promise.race([new Promise((resolve) => { wake = () => resolve(undefined); }), sleep(idleInterval, signal)]);
        wake = () => {};
        triggered = eventCount > 0;
      }
    }
  }
  signal.addEventListener("abort", restart);
  document.addEventListener("visibilitychange", restart, { signal });
  restart();
  return onEvent;
}

/**
 * Subscribes to an event stream and reconnects when it ends. If events arrive faster than the page
 * can use them, it disconnects for a while.
 * @param {AbortSignal} signal @param {string} path @param {() => void} onEvent @param {() => number} eventCount
 */
async function listen(signal, path, onEvent, eventCount) {
  while (!signal.aborted) {
    const end = new AbortController();
    const stop = () => { end.abort(); };
    signal.addEventListener("abort", stop, { once: true });
    try {
      await streamEvents(path, end.signal, () => {
        onEvent();
        if (eventCount() > maxEvents) end.abort();
      });
    } catch { /* the next refresh reports the error */ }
    signal.removeEventListener("abort", stop);
    await sleep(idleInterval, signal);
  }
}
