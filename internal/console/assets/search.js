// The search form and the pages of a list. Both survive a reload and the browser's Back button.
import { focusableList, h } from "./dom.js";
import { currentRoute, saveSearch } from "./route.js";

const pageSize = 50;

/** @typedef {{name: string, label: string, options?: Record<string, string>}} Filter */

/** @param {Filter} filter @param {() => void} onChange */
function control({ name, options }, onChange) {
  const saved = currentRoute().query.get(name);
  if (!options) {
    return h("input", {
      type: "search",
      value: saved,
      autocomplete: "off",
      spellcheck: "false",
      oninput: onChange,
    });
  }

  return h(
    "select",
    { onchange: onChange },
    Object.entries(options).map(([value, label]) =>
      h("option", { value, selected: value === saved }, label),
    ),
  );
}

/**
 * Creates a search, with the values in the URL.
 * @param {Filter[]} filters named after the API's query parameters
 * @param {(changed: "filter" | "page") => void} onChange
 */
export function createSearch(filters, onChange) {
  /** The cursor of each page after the first, up to the current one. @type {string[]} */
  let cursors = history.state?.cursors ?? [];

  const fields = filters.map((filter) => ({
    ...filter,
    input: control(filter, () => {
      navigate([], "filter");
    }),
  }));
  const form = h(
    "div",
    { class: "search", role: "search" },
    fields.map((field) => h("label", {}, field.label, field.input)),
  );
  const results = focusableList("Results");

  /** @returns {Record<string, string>} */
  function values() {
    // A name that was pasted often comes with a space.
    const trimmed = fields.map((field) => [field.name, field.input.value.trim()]);
    return Object.fromEntries(trimmed.filter(([, value]) => value));
  }

  /** @param {string[]} newCursors @param {"filter" | "page"} changed */
  function navigate(newCursors, changed) {
    cursors = newCursors;
    onChange(changed);
    saveSearch(values(), { ...history.state, cursors, place: undefined });
    if (changed === "page") {
      form.scrollIntoView({ block: "nearest" }); // the first row follows it
      results.focus({ preventScroll: true });
    }
  }

  /** @param {string} key @param {string} label @param {string[]} newCursors */
  function button(key, label, newCursors) {
    return h("button", { "data-key": key, onclick: () => navigate(newCursors, "page") }, label);
  }

  return {
    form,
    results,
    isFiltered: () => Object.keys(values()).length > 0,

    /** Returns the query parameters of the current page. @returns {Record<string, string>} */
    query() {
      const cursor = cursors.at(-1);
      return { ...values(), ...(cursor && { cursor }), limit: String(pageSize) };
    },

    /**
     * Returns the buttons that lead to the previous and the next page.
     * @param {number} found the length of the current page
     * @param {string | undefined} next the cursor of the next page
     */
    buttons(found, next) {
      const nextLabel = found < pageSize ? "Continue search" : "Next page";
      return [
        cursors.length > 0 && button("back", "Back", cursors.slice(0, -1)),
        next && button("more", nextLabel, [...cursors, next]),
      ];
    },
  };
}

/**
 * Loads a page of a list. The server gives every full page a cursor, even the last, so this looks
 * at what follows.
 * @template {{cursor?: string | undefined}} Page
 * @param {(query: Record<string, string>) => Promise<Page>} load
 * @param {Record<string, string>} query
 * @param {(page: Page) => unknown[]} rowsOf
 * @returns {Promise<Page>}
 */
export async function loadPage(load, query, rowsOf) {
  const page = await load(query);
  if (!page.cursor || rowsOf(page).length < pageSize) return page;

  const next = await load({ ...query, cursor: page.cursor, limit: "1" });
  return rowsOf(next).length > 0 || next.cursor ? page : { ...page, cursor: undefined };
}
