// What a renewer and the renewal thread tell each other. node/keeper/thread.ts has the rule.
// All times are in milliseconds, on the clock of the application's client.
import type { Problem } from "../values/problem.js";
import type { Subject } from "./renewal.js";

/** The state from which the thread renews a lease, session or task claim. */
export interface Timing {
	/** When this state was read. */
	readonly now: number;
	readonly ttl: number;
	/** When the current TTL started, at the earliest. */
	readonly renewed: number;
	readonly validUntil: number;
	/** When the maximum holding time ends the lease, if there is one. */
	readonly holdEnd: number | undefined;
	/** The lease has been renewed at least once. */
	readonly confirmed: boolean;
}

/** What the thread is to do for one lease. */
export type Assignment =
	| { readonly subject: Subject; readonly timing: Timing }
	/** A lock in the session with this delegation's ID. The thread checks that it is still held. */
	| { readonly subject: Subject; readonly session: number };

/** What a renewer has learned from the servers. `response` and `ask` are parsed JSON. */
export type News =
	| { readonly kind: "renewed"; readonly sent: number; readonly response: unknown }
	| { readonly kind: "failed"; readonly why: string }
	| { readonly kind: "lost"; readonly problem: Problem }
	/** The pending request to release a lock in a session, or `undefined` if there is none. */
	| { readonly kind: "listed"; readonly ask: unknown };

/** The settings of a client that its renewals depend on. */
export interface RenewalSettings {
	readonly servers: readonly string[];
	readonly tryTimeout: number;
	/** Appended to a 401 error, or an empty string. */
	readonly authHint: string;
	/** `undefined` derives the margin from the TTL. */
	readonly margin: number | undefined;
}

/** What the thread needs from a client. */
export interface DelegatingClient {
	readonly settings: RenewalSettings & { readonly apiKey: () => string };
	debug(message: string): void;
	warn(message: string): void;
}

/** What the thread needs from the renewer of a lease. */
export interface DelegatedLease {
	assignment(): Assignment;
	/** Called in the application's event loop when there is news to take. */
	onNews(): void;
}

/** One lease in the renewal thread. */
export interface Delegation {
	readonly id: number;
	/** Whether a thread is running, unless all of its renewals have failed. */
	readonly isActive: boolean;
	/** Whether the thread has recently renewed many leases, of any client. */
	isMakingProgress(): boolean;
	/** Sends the current assignment. It arrives even if the event loop is blocked from now on. */
	update(): void;
	/** Returns the news since the last call, oldest first. It needs no turn of the event loop. */
	takeNews(): readonly News[];
	/** Ends the thread's renewals. */
	end(): void;
}

/** Gives a lease to the renewal thread. */
export type Delegate = (client: DelegatingClient, lease: DelegatedLease) => Delegation;
