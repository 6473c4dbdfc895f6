// What the exiting thread (exit.ts) shares with the worker that sends its requests (exit-worker.ts).
import type { WireRequest } from "../transport/platform.js";
import type { Secure } from "./transport/tls.js";

/** A request as plain data. */
export type ExitRequest = Pick<WireRequest, "method" | "url" | "headers" | "body">;

/** What one client has to send. */
export interface ClientRequests {
	/** Each element lists the alternative request for each server. */
	readonly requests: ExitRequest[][];
	readonly secure: Secure;
	readonly defaultCAs: readonly string[] | undefined;
}

export interface ExitWorkerData {
	/** Two shared numbers, at {@link UNFINISHED} and {@link STARTED}. */
	readonly state: Int32Array;
	readonly clients: readonly ClientRequests[];
}

/** The index of the number of requests that are unfinished. */
export const UNFINISHED = 0;
/** The index of the number that becomes 1 once the worker has started to send. */
export const STARTED = 1;
