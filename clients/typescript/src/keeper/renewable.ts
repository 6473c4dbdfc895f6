// What a keeper needs of a lease, and what it tells it. Each thread has its own kind of lease.
import type { Problem } from "../values/problem.js";
import type { Subject } from "./subject.js";
import type { Timing } from "./timing.js";

/** What has been learned from the servers about one lease. `response` and `ask` are parsed JSON. */
export type News =
	| {
			readonly kind: "renewed";
			readonly sent: number;
			readonly received: number;
			readonly response: unknown;
	  }
	| {
			readonly kind: "failed";
			readonly sent: number;
			readonly why: string;
			readonly isTimeout: boolean;
	  }
	| { readonly kind: "lost"; readonly problem: Problem }
	/** The pending request to release a lock in a session, or `undefined` if there is none. */
	| { readonly kind: "listed"; readonly ask: unknown };

/** A lease, session or task claim in a keeper. No method may call the application's code. */
export interface Renewable {
	readonly subject: Subject;
	readonly timing: Readonly<Timing>;
	/** Brings it up to date at the start of the keeper's step. */
	refresh?(now: number): void;
	/** Returns how long the keeper has to renew it, or 0 if it needs no more renewals. */
	timeLeft(now: number): number;
	apply(news: News): void;
	/** For a session, checks its locks. It never rejects. */
	checkLocks(): Promise<void>;
}
