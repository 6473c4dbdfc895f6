// Diagnostic findings: the table of the front page, and the cards on the page of a lock or task.
import { request, secondsSince } from "./api.js";
import { h, lockLink, replace, taskLink, visible, visibleProse } from "./dom.js";
import { count, duration, withLocalTimes } from "./format.js";
import { isExpanded, toggleExpanded } from "./place.js";
import { isSelected } from "./selection.js";

/** @typedef {import("./types.js").Finding} Finding */
/** @typedef {import("./types.js").FindingRow} FindingRow */

// More rows than these would push the lock search off a laptop's screen.
const shownRows = 10; // with one line each
const roomyRows = 7; // with two lines each

const freshFor = 30; // seconds

/** @param {AbortSignal} signal @returns {Promise<import("./types.js").Findings>} */
export const loadFindings = (signal) => request("v1/findings", { signal });

/**
 * Returns a function that renders a report's caption into root: what the report covers and, once it
 * is no longer fresh, its age. A report can be old because a server with many locks caches its
 * findings, and a silent one sends no new ones.
 * @param {HTMLElement} root
 * @param {AbortSignal} signal
 */
export function reportCaption(root, signal) {
  let timer = 0;

  /** @param {import("./types.js").Findings} report */
  return function draw(report) {
    const age = secondsSince(report.looked_at);
    replace(
      root,
      `Checked ${count(report.locks, "lock")}`,
      age > freshFor && h("strong", { class: "warn" }, ` ${duration(age)} ago`),
      report.age > 5 && ` (${Math.round(report.age)} s behind the cluster)`,
      ".",
    );

    // The age must keep growing even if no other report arrives.
    clearTimeout(timer);
    if (!signal.aborted) timer = setTimeout(draw, 1000, report);
  };
}

/** @param {Finding} finding */
const details = (finding) => [
  h("p", { class: "wrap" }, withLocalTimes(finding.text)),
  finding.last_output !== undefined &&
    h("pre", { class: "output" }, visibleProse(finding.last_output)),
  h("p", { class: "dim" }, withLocalTimes(finding.advice)),
];

/**
 * Renders the findings of one lock or task. If a lock is stuck, only the first reason is shown,
 * because it explains the others.
 * @param {Finding[]} findings most important first
 */
export function findingCards(findings) {
  const reasons = findings.filter((finding) =>
    ["probable_deadlock", "not_renewing", "long_hold"].includes(finding.kind),
  );
  const laterReasons = reasons.slice(1);

  const cards = findings
    .filter((finding) => !laterReasons.includes(finding))
    .map((finding) =>
      h(
        "li",
        { class: "card level-" + finding.severity },
        h("h2", {}, finding.title),
        details(finding),
      ),
    );
  return h("ul", { class: "cards" }, cards);
}

/**
 * Links to the first locks, tasks or nodes of a row, and counts the rest.
 * @param {FindingRow} row
 * @param {number} shown the maximum number of links
 */
function nameLinks(row, shown) {
  const key = row.id + shown;
  const names = row.names.slice(0, shown);
  const link = (/** @type {string} */ name) => {
    if (row.subject === "node") {
      return h("a", { href: "#/cluster", "data-key": key }, visible(name));
    }
    return row.subject === "task" ? taskLink(name, key) : lockLink(name, key);
  };

  return [
    ...names.flatMap((name, i) => [i > 0 && ", ", link(name)]),
    row.count > names.length && ` and ${(row.count - names.length).toLocaleString()} more`,
  ];
}

/**
 * Returns a function that renders the table of findings into root. The rows that the user has
 * expanded stay expanded.
 * @param {HTMLElement} root
 */
export function findingTable(root) {
  /** @param {FindingRow} row @param {() => void} redraw */
  function tableRows(row, redraw) {
    const isOpen = isExpanded("finding " + row.id);
    const toggle = (/** @type {Event} */ event) => {
      if (event.target instanceof Element && event.target.closest("a")) return;
      if (isSelected(root)) return; // dragging across the row also ends in a click

      toggleExpanded("finding " + row.id);
      redraw();
    };

    const color = row.severity === "error" ? "bad" : "dim";
    const title = h(
      "button",
      { type: "button", "aria-expanded": String(isOpen), "data-key": row.id },
      row.title,
    );
    const summaryRow = h(
      "tr",
      { class: "finding", onclick: toggle },
      h("td", {}, h("span", { class: "tag " + color }, row.severity)),
      h("td", {}, title),
      h("td", {}, h("div", {}, nameLinks(row, row.count === 2 ? 2 : 1))),
      h("td", {}, h("div", {}, withLocalTimes(row.summary))),
    );
    if (!isOpen) return [summaryRow];

    const allNames = row.count > 2 && h("p", {}, nameLinks(row, row.names.length));
    const detailsCell = h("td", { colspan: 4 }, details(row), allNames);
    return [summaryRow, h("tr", { class: "details" }, detailsCell)];
  }

  /** @param {import("./types.js").Findings} report */
  return function draw(report) {
    const rows = report.findings;
    const redraw = () => {
      draw(report);
    };

    if (rows.length === 0) {
      return replace(root, h("p", { class: "card healthy" }, "No problems found."));
    }

    const headings = ["Level", "Problem", "Name", "Cause"].map((column) =>
      h("th", { scope: "col" }, column),
    );
    const showAll = isExpanded("findings");
    const shown = showAll ? rows : rows.slice(0, shownRows);
    const body = shown.flatMap((row) => tableRows(row, redraw));
    const table = h(
      "table",
      {
        class: rows.length > roomyRows ? "findings dense" : "findings",
        "aria-label": "Findings",
      },
      h("thead", {}, h("tr", {}, headings)),
      h("tbody", {}, body),
    );

    const toggleAll = () => {
      toggleExpanded("findings");
      redraw();
    };
    replace(
      root,
      table,
      rows.length > shownRows &&
        h(
          "button",
          { type: "button", class: "more", "data-key": "all", onclick: toggleAll },
          showAll ? "Show fewer" : `Show ${count(rows.length - shownRows, "more finding")}`,
        ),
      showAll &&
        report.truncated &&
        h("p", { class: "dim" }, "There are more findings than the server lists."),
    );
  };
}
