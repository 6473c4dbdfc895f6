// Diagnostic findings: the table of the front page, and the cards on the page of a lock or task.
import { request, secondsSince } from "./api.js";
import { h, lockLink, replace, taskLink, visible } from "./dom.js";
import { count, duration, withLocalTimes } from "./format.js";
import { isSelected } from "./selection.js";

/** @typedef {import("./types.js").Finding} Finding */
/** @typedef {import("./types.js").FindingRow} FindingRow */

// More rows would push the lock search off a laptop's screen: rows of one line, and of two.
const shownRows = 10, roomyRows = 7;
const freshFor = 30; // seconds

/** @param {AbortSignal} signal @returns {Promise<import("./types.js").Findings>} */
export const loadFindings = (signal) => request("v1/findings", { signal });

/**
 * Returns a function that says in root what a report covers and, once it is no longer fresh, its age.
 * A server with many locks caches its findings, and a silent one sends no new ones.
 * @param {HTMLElement} root @param {AbortSignal} signal
 */
export function reportCaption(root, signal) {
  let timer = 0;
  /** @param {import("./types.js").Findings} report */
  return function draw(report) {
    const age = secondsSince(report.looked_at);
    replace(root, `Checked ${count(report.locks, "lock")}`, age > freshFor && h("strong", { class: "warn" }, ` ${duration(age)} ago`),
      report.age > 5 && ` (${Math.round(report.age)} s behind the cluster)`, ".");
    clearTimeout(timer);
    if (!signal.aborted) timer = setTimeout(draw, 1000, report);
  };
}

/** @param {Finding} f */
const details = (f) => [h("p", { class: "wrap" }, withLocalTimes(f.text)),
  f.last_output !== undefined && h("pre", { class: "output" }, visible(f.last_output)), h("p", { class: "dim" }, withLocalTimes(f.advice))];

/**
 * Renders the findings of one lock or task. If a lock is stuck, only the first reason is shown,
 * because it explains the others.
 * @param {Finding[]} findings most important first
 */
export function findingCards(findings) {
  const reasons = findings.filter((f) => ["probable_deadlock", "not_renewing", "long_hold"].includes(f.kind));
  return h("ul", { class: "cards" }, findings.filter((f) => reasons.indexOf(f) <= 0).map((f) =>
    h("li", { class: "card level-" + f.severity }, h("h2", {}, f.title), details(f))));
}

/**
 * Links to the first n locks, tasks or nodes of a row.
 * @param {FindingRow} row @param {number} n
 */
function nameLinks(row, n) {
  const key = row.id + n, names = row.names.slice(0, n);
  const link = (/** @type {string} */ name) => row.subject === "node" ? h("a", { href: "#/cluster", "data-key": key }, visible(name))
    : (row.subject === "task" ? taskLink : lockLink)(name, key);
  return [...names.flatMap((name, i) => [i > 0 && ", ", link(name)]), row.count > names.length && ` and ${(row.count - names.length).toLocaleString()} more`];
}

/**
 * Returns a function that renders the table of findings into root. The rows that the user has
 * expanded stay expanded.
 * @param {HTMLElement} root
 */
export function findingTable(root) {
  /** @type {Set<string>} */
  const expanded = new Set();
  let showAll = false;

  /** @param {FindingRow} row @param {() => void} redraw */
  function tableRows(row, redraw) {
    const isOpen = expanded.has(row.id);
    const toggle = (/** @type {Event} */ e) => {
      if (e.target instanceof Element && e.target.closest("a")) return;
      if (isSelected(root)) return; // dragging across the row also ends in a click
      if (!expanded.delete(row.id)) expanded.add(row.id);
      redraw();
    };
    return [
      h("tr", { class: "finding", onclick: toggle },
        h("td", {}, h("span", { class: "tag " + (row.severity === "error" ? "bad" : "dim") }, row.severity)),
        h("td", {}, h("button", { type: "button", "aria-expanded": String(isOpen), "data-key": row.id }, row.title)),
        h("td", {}, h("div", {}, nameLinks(row, row.count === 2 ? 2 : 1))),
        h("td", {}, h("div", {}, withLocalTimes(row.summary)))),
      isOpen && h("tr", { class: "details" }, h("td", { colspan: 4 }, details(row), row.count > 2 && h("p", {}, nameLinks(row, row.names.length)))),
    ];
  }

  /** @param {import("./types.js").Findings} report */
  return function draw(report) {
    const rows = report.findings, redraw = () => { draw(report); };
    if (rows.length === 0) return replace(root, h("p", { class: "card healthy" }, "No problems found."));
    replace(root,
      h("table", { class: rows.length > roomyRows ? "findings dense" : "findings", "aria-label": "Findings" },
        h("thead", {}, h("tr", {}, ["Level", "Problem", "Name", "Cause"].map((c) => h("th", { scope: "col" }, c)))),
        h("tbody", {}, (showAll ? rows : rows.slice(0, shownRows)).flatMap((row) => tableRows(row, redraw)))),
      rows.length > shownRows && h("button", { type: "button", class: "more", "data-key": "all", onclick: () => { showAll = !showAll; redraw(); } },
        showAll ? "Show fewer" : `Show ${count(rows.length - shownRows, "more finding")}`),
      showAll && report.truncated && h("p", { class: "dim" }, "There are more errors than the server lists."));
  };
}
