// The messages between the application (thread.ts) and the thread (worker.ts).
import type { MessagePort } from "node:worker_threads";

import type { Settings } from "../../call/core.js";
import type { Assignment } from "../../keeper/delegation.js";
import type { News } from "../../keeper/renewable.js";
import type { Resolved } from "../transport/lookup.js";
import type { Secure } from "../transport/tls.js";
import type { Batch } from "./mailbox.js";

export interface WorkerData {
	readonly port: MessagePort;
	/**
	 * One shared number: how many batches the thread has yet to read. An idle thread ends by changing
	 * it from 0 to {@link ENDED}. So it either sees a new batch coming, or the application sees a
	 * negative number, and starts another thread.
	 */
	readonly unread: Int32Array;
}

export const ENDED = -(2 ** 30);

/** The files from which a client's credentials are reloaded. */
export interface CredentialFiles {
	readonly apiKey?: string | undefined;
	readonly ca?: string | undefined;
	readonly cert?: string | undefined;
	readonly key?: string | undefined;
}

/** How a client reaches its servers. The values are sent too, as a pipe can be read only once. */
export interface ClientSetup {
	readonly client: number;
	readonly settings: Pick<Settings, "servers" | "tryTimeout" | "authHint">;
	readonly apiKey: string;
	readonly secure: Secure;
	readonly files: CredentialFiles;
}

/** What the application posts. A batch contains {@link Command}s. */
export type ToThread = ClientSetup | { readonly defaultCAs: readonly string[] } | Batch;

export type Command =
	| {
			readonly kind: "assign";
			readonly lease: number;
			readonly client: number;
			/** The index of the server that the application prefers. */
			readonly server: number;
			readonly assignment: Assignment;
	  }
	| { readonly kind: "end"; readonly lease: number }
	/** The client has been closed or garbage collected. */
	| { readonly kind: "close"; readonly client: number }
	/** The application has looked up a host name. */
	| { readonly kind: "lookup"; readonly resolved: Resolved }
	/** The test helper is loaded, so requests go to its server, or to none. */
	| { readonly kind: "redirect"; readonly url: string | undefined };

/** What the thread posts is a list of these, such as all that one response has said. */
export type FromThread =
	| { readonly lease: number; readonly news: News }
	| { readonly client: number; readonly debug: string }
	| { readonly client: number; readonly routeWarning: string };
