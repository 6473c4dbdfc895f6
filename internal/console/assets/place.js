// Remembers what the user has expanded on a page, and where they have followed a link, for the Back
// button. The browser cannot restore that place itself, because a view is empty until its data has
// arrived.
import { focusByKey, keyOf } from "./dom.js";

/**
 * Reports whether the user has expanded a part of the page.
 * @param {string} part
 * @returns {boolean}
 */
export const isExpanded = (part) => history.state?.expanded?.has(part) ?? false;

/** @param {string} part */
export function toggleExpanded(part) {
  const expanded = new Set(history.state?.expanded);
  if (!expanded.delete(part)) expanded.add(part);
  history.replaceState({ ...history.state, expanded }, "");
}

/**
 * Stores the place of a link in the current entry of the browser's history.
 * @param {Element} content
 * @param {Element} link
 */
export function savePlace(content, link) {
  const place = { ...keyOf(content, link), scrollY };
  history.replaceState({ ...history.state, place }, "");
}

/**
 * Returns to the stored place, if there is one, after the view's first refresh.
 * @param {Element} content which must have the focus, at the top of the page
 * @param {AbortSignal} signal
 */
export function restorePlace(content, signal) {
  const place = history.state?.place;
  if (!place) return;

  const restore = () => {
    const hasUserMoved = document.activeElement !== content || scrollY > 0;
    if (hasUserMoved) return;

    scrollTo(0, place.scrollY);
    // The rows above the link may have changed.
    focusByKey(content, place.key, place.index)?.scrollIntoView({ block: "nearest" });
  };
  addEventListener("refreshed", restore, { signal, once: true });
}
