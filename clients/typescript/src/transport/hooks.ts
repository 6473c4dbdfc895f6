// The points at which the test helper attaches to every client. They are on `globalThis`, because a
// process can have several copies of this package, such as its ESM and CommonJS builds.
import { TransportError } from "./platform.js";

/** The name of the global property that holds the {@link Hooks}. */
export const HOOKS = Symbol.for("@doubledutch-lock/client/testing");

/** What the test helper has installed. */
export interface Hooks {
	/** The address of the test server, while it runs. */
	url?: string | undefined;
	/** Aborts when the latest test server is stopped, which ends the jobs of its test. */
	serverStopped?: AbortSignal;
	/** Receives each new lease before its holder does. Unset until a server has been started. */
	onGrant?: (lease: Losable) => void;
}

/** A lease, as the test helper sees it. */
export interface Losable {
	readonly names: readonly string[];
	readonly token: number;
	/** Ends the lease as broken, unless it has ended. */
	lose(): void;
}

/** Returns `undefined` unless the test helper is loaded. */
export function installedHooks(): Hooks | undefined {
	return (globalThis as { [HOOKS]?: Hooks })[HOOKS];
}

/** Returns the address that replaces all others, if any. Throws if no server may be reached. */
export function redirection(): string | undefined {
	const hooks = installedHooks();
	if (!hooks) return undefined;
	if (hooks.url) return hooks.url;

	if (hooks.onGrant) throw new TransportError("the test server was stopped", true);
	const why = "the test helper is loaded, so clients work only after startServer()";
	throw new TransportError(why, true, "misrouted");
}
