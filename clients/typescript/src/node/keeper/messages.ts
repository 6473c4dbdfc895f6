// The messages between the application (thread.ts) and the thread (worker.ts).
import type { MessagePort } from "node:worker_threads";

import type { Assignment, News, RenewalSettings } from "../../keeper/delegation.js";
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
	readonly settings: RenewalSettings;
	readonly apiKey: string;
	readonly secure: Secure;
	readonly files: CredentialFiles;
}

/** What the application posts. A batch contains {@link Command}s. */
export type ToThread = ClientSetup | Batch;

export type Command =
	| {
			readonly kind: "assign";
			readonly lease: number;
			readonly client: number;
			readonly assignment: Assignment;
	  }
	| { readonly kind: "end"; readonly lease: number }
	/** The client has been garbage collected. */
	| { readonly kind: "forget"; readonly client: number }
	/** The test helper is loaded, so requests go to its server, or to none. */
	| { readonly kind: "redirect"; readonly url: string | undefined };

export type FromThread =
	| { readonly lease: number; readonly news: News }
	| { readonly client: number; readonly debug: string };
