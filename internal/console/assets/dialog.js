// The dialog in which the user confirms an action, and its fields.
import { ApiError } from "./api.js";
import { enclosingList, focusByKey, h, replace, visibleProse } from "./dom.js";
import { withLocalTimes } from "./format.js";

/** How long a dialog waits for the response, in ms. The user cannot close it meanwhile. */
const responseTimeout = 30000;

/** An action has failed in a way that sending it again cannot change. */
export class FinalError extends Error {}

/**
 * An action has not been sent, because the user must read a warning first. The dialog adds a
 * checkbox named "confirmed", which a second Enter or click cannot check by accident.
 */
export class Warning extends Error {
  /**
   * @param {string} message
   * @param {string} label of the checkbox
   * @param {string} subject the value of the checkbox, which identifies what the user confirms
   */
  constructor(message, label, subject) {
    super(message);
    this.checkbox = checkbox("confirmed", label, subject);
  }
}

/**
 * @typedef {object} Action
 * @property {string} title
 * @property {(Node | string)[]} affected what the user should know before confirming
 * @property {Promise<Node | undefined>} [lateNote] is shown when it arrives, and must not reject
 * @property {HTMLElement[]} fields
 * @property {string} button the label of the button that confirms
 * @property {boolean} [danger]
 * @property {(values: Record<string, string>, signal: AbortSignal) => Promise<string>} send returns
 *   a success message
 */

/**
 * Asks the user to confirm an action. A request that has been sent cannot be cancelled, so the
 * dialog then stays open until it has shown the outcome, even if the user leaves the view or is
 * signed out.
 * @param {Action} action
 * @param {() => void} done called when the outcome is shown, to refresh the view
 */
export function confirmAction(action, done) {
  const message = h("p", { role: "status", class: "wrap" });
  const confirmation = h("div", { hidden: true });
  const button = h("button", { class: action.danger ? "danger" : "primary" }, action.button);
  const close = h("button", { type: "button", onclick: () => dialog.close() }, "Cancel");
  const affected = h(
    "ul",
    {},
    action.affected.map((line) => h("li", { class: "wrap" }, line)),
  );
  const form = h(
    "form",
    { onsubmit: submit },
    h("h2", { id: "action" }, action.title),
    affected,
    action.fields,
    message,
    confirmation,
    h("div", { class: "row" }, button, close),
  );
  const dialog = h("dialog", { "aria-labelledby": "action" }, form);
  let isSending = false;

  void action.lateNote?.then((note) => {
    if (note) affected.append(h("li", { class: "wrap" }, note));
  });

  /** Leaves only the title and the outcome, so that the request cannot be sent again. */
  function removeForm() {
    for (const element of [affected, ...action.fields, confirmation, button]) element.remove();
    replace(close, "Close");
  }

  /** @param {Event} event */
  async function submit(event) {
    event.preventDefault();
    const values = Object.fromEntries(
      [...new FormData(form)].map(([name, value]) => [name, String(value)]),
    );

    isSending = button.disabled = close.disabled = true;
    message.classList.remove("bad");
    message.textContent = "The request has been sent. Waiting for the outcome…";
    try {
      message.textContent = await action.send(values, AbortSignal.timeout(responseTimeout));
      removeForm();
    } catch (error) {
      message.classList.add("bad");
      message.textContent = describeFailure(error);
      if (isOutcomeUnknown(error) || error instanceof FinalError) removeForm();
      if (error instanceof Warning) {
        confirmation.replaceChildren(error.checkbox);
        confirmation.hidden = false;
      }
    }

    isSending = button.disabled = close.disabled = false;
    if (!dialog.open) dialog.showModal(); // Escape was pressed just now
    (button.isConnected ? button : close).focus();
    done();
  }

  const signal = showDialog(dialog, () => isSending);
  action.fields[0]?.focus(); // the browser would choose a link above the fields
  const onSignedOut = () => {
    removeForm();
    if (message.textContent === "") dialog.close(); // it has sent nothing, so it has no outcome
  };
  addEventListener("signedout", onSignedOut, { signal });
}

/** @param {unknown} error */
function isOutcomeUnknown(error) {
  // A proxy's error has no code, and the server may have received the request.
  if (error instanceof ApiError) return error.status >= 500 && ["", "unknown"].includes(error.code);
  return error instanceof TypeError || error instanceof DOMException; // no connection, or a timeout
}

/** @param {unknown} error */
function describeFailure(error) {
  if (isOutcomeUnknown(error)) {
    return (
      "The outcome is unknown, because the server has not confirmed the request. " +
      "It may still take effect. Check the page before you try again."
    );
  }
  if (error instanceof ApiError && error.status === 401) {
    return "Nothing was changed, because your credential no longer works.";
  }
  if (error instanceof ApiError) return withLocalTimes(error.message);
  return visibleProse(error instanceof Error ? error.message : String(error));
}

/**
 * Shows a dialog until it is closed or the user leaves the view. It then returns the focus to the
 * button that opened it, which the browser cannot do if a refresh has replaced the button, and
 * fires "dismiss" at the dialog.
 * @param {HTMLDialogElement} dialog
 * @param {() => boolean} mustStay
 * @returns {AbortSignal} aborted when the dialog is gone
 */
function showDialog(dialog, mustStay) {
  const content = /** @type {HTMLElement} */ (document.getElementById("content"));
  const opener = document.activeElement?.getAttribute("data-key") ?? null;
  const list = enclosingList(document.activeElement);
  const gone = new AbortController();

  const close = () => {
    if (!mustStay()) dialog.close();
  };
  const prevent = (/** @type {Event} */ event) => {
    if (mustStay()) event.preventDefault();
  };
  addEventListener("hashchange", close, { signal: gone.signal });
  addEventListener("beforeunload", prevent, { signal: gone.signal });
  dialog.addEventListener("cancel", prevent);

  dialog.addEventListener("close", () => {
    // Browsers close a dialog at the second Escape, even if "cancel" is prevented.
    if (mustStay()) dialog.showModal();
    if (dialog.open) return;

    gone.abort();
    dialog.remove();
    // In case the button is gone or hidden.
    (list?.isConnected ? list : content).focus({ preventScroll: true });
    focusByKey(content, opener);
    dialog.dispatchEvent(new Event("dismiss"));
  });

  document.body.append(dialog);
  dialog.showModal();
  return gone.signal;
}

/** @param {string} name @param {string} label @param {Record<string, any>} [attributes] */
export function field(name, label, attributes = {}) {
  const input = h("input", {
    name,
    required: true,
    autocomplete: "off",
    maxlength: 200,
    ...attributes,
  });
  input.addEventListener("input", () => {
    const isBlank = /^[\s\p{Default_Ignorable_Code_Point}]+$/u.test(input.value);
    input.setCustomValidity(input.required && isBlank ? "This field must not be blank." : "");
  });

  return h("label", {}, label, input);
}

/** @param {string} name @param {Node | string} label @param {string} [value] */
export const checkbox = (name, label, value = "true") =>
  h("label", { class: "check" }, h("input", { type: "checkbox", name, value }), label);

/** @param {string} [use] says where the name appears */
export const nameField = (use = "shown to the holder and recorded in the audit log") =>
  field("owner", `Your name (${use})`, {
    value: sessionStorage.getItem("doubledutch.name") ?? "console user",
  });

/** @param {Record<string, string>} values */
export function rememberName(values) {
  sessionStorage.setItem("doubledutch.name", values["owner"] ?? "");
}
