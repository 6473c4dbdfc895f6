// What the application and the renewal thread tell each other. node/keeper/thread.ts has the rule.
import type { Core } from "../call/core.js";
import type { News } from "./renewable.js";
import type { Subject } from "./subject.js";
import type { Timing } from "./timing.js";

/** What the thread is to do for one lease. `now` is when its timing was read. */
export type Assignment =
	| { readonly subject: Subject; readonly timing: Timing; readonly now: number }
	/** A lock in the session with this delegation's ID. The thread checks that it is still held. */
	| { readonly subject: Subject; readonly token: number; readonly session: number };

/** What the thread needs from a client. */
export interface DelegatingClient extends Pick<Core, "settings" | "pool" | "debug" | "warn"> {
	warnOfRoute(warning: string): void;
}

/** What the thread needs from a lease. */
export interface DelegatedLease {
	assignment(): Assignment;
	/** Called in the application's event loop when there is news to take. */
	onNews(): void;
}

/** One lease in the renewal thread. */
export interface Delegation {
	readonly id: number;
	/** Sends the current assignment. It arrives even if the event loop is blocked from now on. */
	update(): void;
	/** Returns the news that has been received since the last call, oldest first. */
	takeNews(): readonly News[];
	/** Calls `callback` in a microtask, and in the asynchronous context of the lease's acquirer. */
	defer(callback: () => void): void;
	/** Ends the thread's renewals. */
	end(): void;
}

/** One client's share of the renewal thread. */
export interface Delegate {
	/** Whether a thread is running, unless all of its requests for this client have failed. */
	readonly isActive: boolean;
	/** Gives a lease to the thread. */
	add(lease: DelegatedLease): Delegation;
	/** Receives the thread's news, which needs no turn of the event loop. */
	receive(): void;
	/** Records that the event loop's keeper has renewed something at this time. */
	recordOwnRenewal(now: number): void;
	/** Ends the thread's requests for this client, and closes their connections. */
	close(): void;
}

export type NewDelegate = (client: DelegatingClient) => Delegate;
