// DOM helpers. User-supplied strings are always inserted as text, never parsed as markup.
import { holdBack } from "./selection.js";

/** @typedef {Node | string | number | null | undefined | false} Child */

/**
 * Creates an element. Properties that start with "on" are event listeners. The others are
 * attributes, and are omitted if they are null, undefined or false.
 * @template {keyof HTMLElementTagNameMap} T
 * @param {T} tag
 * @param {Record<string, any>} [properties]
 * @param {...(Child | Child[])} children
 * @returns {HTMLElementTagNameMap[T]}
 */
export function h(tag, properties = {}, ...children) {
  const element = document.createElement(tag);
  populate(element, properties, children);
  return element;
}

/**
 * Like h, but creates an SVG element.
 * @param {string} tag
 * @param {Record<string, any>} [properties]
 * @param {...(Child | Child[])} children
 * @returns {SVGElement}
 */
export function svg(tag, properties = {}, ...children) {
  const element = document.createElementNS("http://www.w3.org/2000/svg", tag);
  populate(element, properties, children);
  return element;
}

/**
 * @param {Element} element
 * @param {Record<string, any>} properties
 * @param {(Child | Child[])[]} children
 */
function populate(element, properties, children) {
  for (const [name, value] of Object.entries(properties)) {
    if (name.startsWith("on")) {
      element.addEventListener(name.slice(2), value);
    } else if (value !== null && value !== undefined && value !== false) {
      element.setAttribute(name, value === true ? "" : String(value));
    }
  }

  element.append(...toContent(children.flat()));
}

/** @param {Child[]} children */
function toContent(children) {
  return children
    .filter(isRendered)
    .map((child) => (child instanceof Node ? child : String(child)));
}

/** @param {Child} child @returns {child is Node | string | number} */
function isRendered(child) {
  return child !== null && child !== undefined && child !== false;
}

/** The link, button or row that is being clicked. @type {Element | null} */
let pressed = null;

addEventListener("pointerdown", (event) => {
  pressed =
    event.button === 0 && event.target instanceof Element
      ? event.target.closest("a, button, .finding")
      : null;
});
for (const type of ["pointerup", "pointercancel", "contextmenu", "blur"]) {
  addEventListener(type, () => {
    pressed = null;
  });
}

/**
 * Replaces the children of parent. Keyboard focus moves to the new element that has the same
 * data-key as the focused one, or else to the list around it, so that a refresh does not disrupt
 * keyboard navigation. Tables keep their scroll position, and selected text delays the replacement.
 * @param {Element} parent
 * @param {...Child} children
 */
export function replace(parent, ...children) {
  // Replacing a link or button between the press and the release would lose the click. The next
  // refresh catches up.
  if (pressed && parent.contains(pressed)) return;
  if (holdBack(parent, () => replace(parent, ...children))) return;

  const active = document.activeElement;
  const focused = active && parent.contains(active) ? keyOf(parent, active) : null;
  const offsets = [...parent.querySelectorAll(".scroll")].map((table) => table.scrollLeft);

  parent.replaceChildren(...toContent(children));
  for (const [i, table] of parent.querySelectorAll(".scroll").entries()) {
    table.scrollLeft = offsets[i] ?? 0;
  }
  if (focused && !focusByKey(parent, focused.key, focused.index)) {
    enclosingList(parent)?.focus({ preventScroll: true });
  }
}

/**
 * Creates a container that takes the keyboard focus when the focused element in it goes.
 * @param {string} label for screen readers
 */
export const focusableList = (label) => h("section", { tabindex: -1, "aria-label": label });

/**
 * Returns the focusableList around an element, or else the page's content.
 * @param {Element | null} element
 * @returns {HTMLElement | null | undefined}
 */
export const enclosingList = (element) => element?.closest("[tabindex='-1']");

/**
 * Returns the arguments with which focusByKey finds the successor of an element.
 * @param {Element} parent
 * @param {Element} element
 */
export function keyOf(parent, element) {
  const key = element.getAttribute("data-key");
  return { key, index: withKey(parent, key).indexOf(element) };
}

/** @param {Element} parent @param {string | null} key */
function withKey(parent, key) {
  if (key === null) return [];
  return [...parent.querySelectorAll("[data-key]")].filter(
    (element) => element.getAttribute("data-key") === key,
  );
}

/**
 * Focuses the element below parent that has this data-key, if there is one, and returns it.
 * @param {Element} parent
 * @param {string | null} key
 * @param {number} [index] chooses among several such elements
 */
export function focusByKey(parent, key, index = 0) {
  const matches = withKey(parent, key);
  const element = matches[index] ?? matches.at(-1);
  if (element instanceof HTMLElement) element.focus({ preventScroll: true });
  return element;
}

/**
 * Creates a table that becomes a list of cards on narrow screens.
 * @param {string} caption for screen readers
 * @param {string[]} columns
 * @param {Child[][]} rows
 */
export function table(caption, columns, rows) {
  const headings = columns.map((column) => h("th", { scope: "col" }, column));
  const body = rows.map((row) => {
    // A card has no headings, so the style sheet shows each cell's data-label.
    const cells = row.map((cell, i) =>
      h("td", { "data-label": columns[i] ?? "", class: cell === "–" && "none" }, cell),
    );
    return h("tr", {}, cells);
  });

  return h(
    "div",
    { class: "scroll" },
    h(
      "table",
      { class: "stack", "aria-label": caption },
      h("thead", {}, h("tr", {}, headings)),
      h("tbody", {}, body),
    ),
  );
}

/**
 * Creates a link to a lock's page.
 * @param {string} name
 * @param {string} [key] distinguishes several links to the same lock
 */
export function lockLink(name, key = "") {
  return h(
    "a",
    { href: "#/lock/" + encodeURIComponent(name), "data-key": key + name, class: "wrap" },
    visible(name),
  );
}

/**
 * Like lockLink, for a task's page.
 * @param {string} name
 * @param {string} [key]
 */
export function taskLink(name, key = "") {
  return h(
    "a",
    { href: "#/task/" + encodeURIComponent(name), "data-key": key + name, class: "wrap" },
    visible(name),
  );
}

/**
 * Formats text from a client, with its http and https URLs as links. A URL with a user name stays
 * text, because "https://trusted.example@other.example" misleads about its host.
 * @param {string} text
 * @returns {(Node | string)[]}
 */
export function withLinks(text) {
  // The odd-numbered parts are URLs: printable ASCII, without quotes, brackets or final punctuation.
  const parts = visibleProse(text).split(/\b(https?:\/\/[\w!#$%&*+,./:;=?@~-]*[\w#&+/=~-])/);
  const withUserName = /^[^/]*\/\/+[^/?#]*@/;

  return parts.map((part, i) => {
    const isLink = i % 2 === 1 && URL.canParse(part) && !withUserName.test(part);
    if (!isLink) return part;
    return h(
      "a",
      { href: part, target: "_blank", rel: "noopener noreferrer", "data-key": part },
      part,
    );
  });
}

// Control characters, zero-width characters, bidirectional marks, and spaces other than U+0020.
// U+FE0F is harmless after a pictograph, which it turns into an emoji.
const invisible =
  /(?! |(?<=\p{Extended_Pictographic})\ufe0f)[\p{Cc}\p{Z}\p{Default_Ignorable_Code_Point}]/gu;

// U+200C is part of Persian spelling. It is visible between two letters that would otherwise join.
const visibleNonJoiner =
  /[\u0626\u0628\u062a-\u062e\u0633-\u063a\u0641-\u0647\u064a\u067e\u0686\u06a9\u06af\u06cc]\u200c[\u0622-\u064a\u067e-\u06d3]/;

/** @param {string} character */
function escapeCharacter(character) {
  const hex = (character.codePointAt(0) ?? 0).toString(16);
  return hex.length > 4 ? `\\u{${hex}}` : "\\u" + hex.padStart(4, "0");
}

/**
 * Escapes the characters of a message that are invisible or change how text is displayed.
 * @param {string} text
 */
export function visibleProse(text) {
  return text.replace(invisible, (character, i) =>
    visibleNonJoiner.test(text.slice(i - 1, i + 2)) ? character : escapeCharacter(character),
  );
}

/**
 * Like visibleProse for a name, which must not look like another name. It also escapes a leading,
 * trailing or repeated space.
 * @param {string} text
 */
export function visible(text) {
  return visibleProse(text).replace(/^ | $|(?<= ) /g, escapeCharacter);
}
