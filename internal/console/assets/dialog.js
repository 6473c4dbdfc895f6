// The dialog in which the user confirms an action, and its fields.
import { focusByKey, h, replace } from "./dom.js";

/**
 * @typedef {object} Action
 * @property {string} title
 * @property {(Node | string)[]} affected what the user should know before confirming
 * @property {HTMLElement[]} fields
 * @property {string} button the label of the button that confirms
 * @property {boolean} [danger]
 * @property {(values: Record<string, string>) => Promise<string>} send returns a success message
 */

/**
 * Asks the user to confirm an action. The dialog stays open to show the result or the error.
 * @param {Action} action
 * @param {() => void} done called if the action succeeds
 */
export function confirmAction(action, done) {
  const message = h("p", { role: "status", class: "wrap" });
  const button = h("button", { class: action.danger ? "danger" : "primary" }, action.button);
  const close = h("button", { type: "button", onclick: () => dialog.close() }, "Cancel");
  const affected = action.affected.map((line) => h("li", { class: "wrap" }, line));
  const form = h(
    "form",
    { onsubmit: submit },
    h("h2", { id: "action" }, action.title),
    h("ul", {}, affected),
    action.fields,
    message,
    h("div", { class: "row" }, button, close),
  );
  const dialog = h("dialog", { "aria-labelledby": "action" }, form);

  /** @param {Event} event */
  async function submit(event) {
    event.preventDefault();
    const values = Object.fromEntries(
      [...new FormData(form)].map(([name, value]) => [name, String(value)]),
    );

    button.disabled = true;
    try {
      replace(message, await action.send(values));
      button.remove();
      for (const element of action.fields) element.remove();
      replace(close, "Close");
      close.focus();
      done();
    } catch (error) {
      replace(message, error instanceof Error ? error.message : String(error));
      button.disabled = false;
    }
  }

  showDialog(dialog);
}

/**
 * Shows a dialog until it is closed or the user leaves the page, and then returns the focus to the
 * button that opened it. The browser cannot do that if a refresh has replaced the button.
 * @param {HTMLDialogElement} dialog
 */
function showDialog(dialog) {
  const content = /** @type {HTMLElement} */ (document.getElementById("content"));
  const opener = document.activeElement?.getAttribute("data-key") ?? null;

  const close = () => {
    dialog.close();
  };
  addEventListener("hashchange", close);
  dialog.addEventListener("close", () => {
    removeEventListener("hashchange", close);
    dialog.remove();
    content.focus({ preventScroll: true }); // in case the button is gone or hidden
    focusByKey(content, opener);
  });

  document.body.append(dialog);
  dialog.showModal();
}

/** @param {string} name @param {string} label @param {Record<string, any>} [attributes] */
export function field(name, label, attributes = {}) {
  return h(
    "label",
    {},
    label,
    h("input", { name, required: true, autocomplete: "off", maxlength: 200, ...attributes }),
  );
}

/** @param {string} [use] says where the name appears */
export const nameField = (use = "shown to the holder and recorded in the audit log") =>
  field("owner", `Your name (${use})`, {
    value: sessionStorage.getItem("doubledutch.name") ?? "console user",
  });

/** @param {Record<string, string>} values */
export function rememberName(values) {
  sessionStorage.setItem("doubledutch.name", values["owner"] ?? "");
}
