// The page of a user who is signed out, and the sign-in dialog.
import { signIn } from "./api.js";
import { h, replace, visible, visibleProse } from "./dom.js";

/**
 * The server's explanations that do not fit a user who was signed in or has typed nothing yet.
 * Others are worth showing, for example that an OIDC token has expired.
 */
const genericDetail = /^(The secret matches neither|This server requires authentication)/;

/**
 * Says why the user has been signed out. The result is empty on a first visit.
 * @param {boolean} wasSignedIn
 * @param {string} detail the server's reason for rejecting a request
 */
export function explainSignOut(wasSignedIn, detail) {
  return [
    wasSignedIn && "Your credential no longer works.",
    !genericDetail.test(detail) && visibleProse(detail),
  ]
    .filter(Boolean)
    .join(" ");
}

/**
 * Says in root that the user is signed out, and opens the sign-in dialog.
 * @param {HTMLElement} root
 * @param {string} explanation
 * @param {() => void} signedIn called when the server has accepted a credential
 */
export function showSignedOut(root, explanation, signedIn) {
  const prompt = () => {
    showSignInDialog(explanation, signedIn);
  };
  root.append(
    h("h1", {}, "Signed out"),
    h("p", { class: "wrap" }, explanation || "This server requires authentication."),
    h("button", { class: "primary", onclick: prompt }, "Sign in…"),
  );

  // An action's dialog that is still open has an outcome to show first.
  const action = document.querySelector("dialog[open]");
  if (action) action.addEventListener("dismiss", prompt, { once: true });
  else prompt();
}

/** @param {string} explanation @param {() => void} signedIn */
function showSignInDialog(explanation, signedIn) {
  const field = h("input", {
    type: "password",
    name: "key",
    required: true,
    autocomplete: "off",
    autofocus: true,
  });
  const message = h("p", { role: "status", class: "wrap" }, explanation);
  const button = h("button", { class: "primary" }, "Sign in");
  const dialog = h(
    "dialog",
    { "aria-labelledby": "sign-in" },
    h(
      "form",
      { onsubmit: submit },
      h("h2", { id: "sign-in" }, "Sign in"),
      message,
      h("label", {}, "API key or access token", field),
      h("p", { class: "dim" }, "It is stored only until you close this tab."),
      button,
    ),
  );
  const closed = new AbortController();

  /** @param {Event} event */
  async function submit(event) {
    event.preventDefault();
    const secret = field.value.trim();
    const invalid = /[^!-~]/u.exec(secret); // anything but visible ASCII
    if (invalid) {
      return replace(
        message,
        `Character ${invalid.index + 1} is "${visible(invalid[0])}", ` +
          "which cannot occur in an API key or access token. Copy it again, or type it.",
      );
    }

    button.disabled = true;
    try {
      await signIn(secret, closed.signal);
    } catch (error) {
      button.disabled = false;
      return replace(message, describeFailure(error));
    }

    dialog.close();
    signedIn();
  }

  dialog.addEventListener("close", () => {
    closed.abort();
    dialog.remove();
  });
  document.body.append(dialog);
  dialog.showModal();
}

/** @param {unknown} error */
function describeFailure(error) {
  if (error instanceof TypeError) return "Cannot reach the server.";
  return visibleProse(error instanceof Error ? error.message : String(error));
}
