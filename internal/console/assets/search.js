// The search form and the pages of a list. Both survive a reload and the browser's Back button.
import { h } from "./dom.js";
import { currentRoute, saveSearch } from "./route.js";

export const pageSize = 50;

/** @typedef {{name: string, label: string, options?: Record<string, string>}} Filter */

/** @param {Filter} filter @param {() => void} onChange */
function control({ name, options }, onChange) {
  const saved = currentRoute().query.get(name);
  if (!options) return h("input", { type: "search", value: saved, autocomplete: "off", spellcheck: "false", oninput: onChange });
  return h("select", { onchange: onChange }, Object.entries(options).map(([value, label]) => h("option", { value, selected: value === saved }, label)));
}

/**
 * Creates a search, with the values in the URL.
 * @param {Filter[]} filters named after the API's query parameters
 * @param {(changed: "filter" | "page") => void} onChange
 */
export function createSearch(filters, onChange) {
  /** The cursor of each page after the first, up to the current one. @type {string[]} */
  let cursors = history.state ?? [];
  const fields = filters.map((filter) => ({ ...filter, input: control(filter, () => { go([], "filter"); }) }));
  const values = () => Object.fromEntries(fields.filter((f) => f.input.value).map((f) => [f.name, f.input.value]));
  /** @param {string[]} to @param {"filter" | "page"} changed */
  function go(to, changed) {
    cursors = to;
    onChange(changed);
    saveSearch(values(), cursors);
  }
  return {
    form: h("div", { class: "search", role: "search" }, fields.map((f) => h("label", {}, f.label, f.input))),
    isFiltered: () => fields.some((f) => f.input.value),
    /** Returns the query parameters of the current page. @returns {Record<string, string>} */
    query() {
      const cursor = cursors.at(-1);
      return { ...values(), ...cursor && { cursor }, limit: String(pageSize) };
    },
    /** @param {number} found the length of the current page @param {string | undefined} next its cursor */
    buttons(found, next) {
      const button = (/** @type {string} */ key, /** @type {string} */ label, /** @type {string[]} */ to) => h("button", { "data-key": key, onclick: () => { go(to, "page"); } }, label);
      return [cursors.length > 0 && button("back", "Back", cursors.slice(0, -1)), next && button("more", found < pageSize ? "Continue search" : "Next page", [...cursors, next])];
    },
  };
}
