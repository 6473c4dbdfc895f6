// Shows who is signed in, and tells the views what that caller may do.
import { hasCredential, request, signOut } from "./api.js";
import { h, replace, visible } from "./dom.js";

/** The caller's permissions, or null while they are unknown. @type {string[] | null} */
let rights = null;
/** Counts the calls of loadIdentity, so that a slow response cannot replace a newer one. */
let latestCall = 0;
/** Whether the server has named the caller, who may have a client certificate and no secret. */
let isNamed = false;
/** Whether the latest call of loadIdentity has ended without learning who the caller is. */
let hasFailed = false;

/** Forgets the caller, and reports whether the server had named one. */
export function forgetIdentity() {
  const wasNamed = isNamed;
  latestCall++;
  rights = null;
  isNamed = false;
  document.getElementById("identity")?.replaceChildren();
  return wasNamed;
}

/** Reloads the caller's identity and permissions. It never fails: the views report errors. */
export async function loadIdentity() {
  latestCall++;
  const call = latestCall;
  hasFailed = false;

  /** @type {import("./types.js").Self | null} */
  let self = null;
  try {
    self = await request("v1/tokens/self");
  } catch {
    /* no leader, or no connection */
  }
  if (call !== latestCall) return;

  hasFailed = self === null;
  rights = self?.rights ?? null;
  isNamed ||= Boolean(self?.identity);
  const who = describeCaller(self);
  const element = document.getElementById("identity");
  if (element) {
    replace(
      element,
      who && h("span", { class: "wrap" }, who),
      hasCredential() && h("button", { "data-key": "sign-out", onclick: signOut }, "Sign out"),
    );
  }

  dispatchEvent(new Event("identitychange"));
}

/** Call it when the server responds again. */
export function retryIdentity() {
  if (hasFailed) void loadIdentity();
}

/** @param {import("./types.js").Self | null} self */
function describeCaller(self) {
  if (self?.identity) return `Signed in as ${visible(self.identity)}`;
  if (!hasCredential()) return false;
  return self?.api_key ? "Signed in with the API key" : "Signed in";
}

/**
 * Reports whether the caller has a permission on a name. While that is unknown, it returns true and
 * leaves the decision to the server.
 * @param {"break" | "task"} permission
 * @param {string} name
 */
export function isAllowed(permission, name) {
  if (!rights) return true;

  return rights.some((right) => {
    if (right.endsWith("*")) return `${permission}:${name}`.startsWith(right.slice(0, -1));
    return right === "admin" || right === `${permission}:${name}`;
  });
}
