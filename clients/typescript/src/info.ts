import type { Fields } from "./fields.js";

/** The public information about a holder of a lock. */
export interface Holder {
	readonly owner: string;
	readonly metadata: string;
	readonly mode: "exclusive" | "shared";
	/** The fencing token of the lease. */
	readonly token: number;
	/** When the lock was granted, according to the cluster's wall clock. */
	readonly since: Date | undefined;
	/** How long the lock had been held at the time of the response; 0 in a {@link Problem}. */
	readonly heldForMs: number;
	/** The TTL of the lease; 0 in a {@link Problem}. */
	readonly ttlMs: number;
	/** The remaining TTL at the time of the response. */
	readonly expiresInMs: number;
	/** The number of permits held. */
	readonly take: number;
	/** The permit numbers. */
	readonly permits: readonly number[];
	/** The number of locks in a multi-lock lease; 0 for a single lock. */
	readonly set: number;
}

/**
 * A lease, a waiter or a lock delay that blocks a request from another lock: a subtree lock above
 * the requested name, or a lock below a requested subtree. All fields are empty if the client has
 * no permission to read that lock.
 */
export interface Blocker {
	/** The other lock. */
	readonly name: string;
	readonly owner: string;
	/** The fencing token of a lease; 0 for a waiter or a lock delay. */
	readonly token: number;
	/** `owner` does not hold the lock, but has queued for it earlier. */
	readonly queued: boolean;
}

/** A waiter in a lock's queue. */
export interface Waiter {
	readonly owner: string;
	readonly metadata: string;
	readonly mode: "exclusive" | "shared";
	/** The number of permits requested. */
	readonly take: number;
	/** The queue position; 1 is next. */
	readonly position: number;
	readonly since: Date | undefined;
	readonly waitedMs: number;
	/** The head start that is in effect. */
	readonly headStartMs: number;
	readonly blockedBy: Blocker | undefined;
	/** The remaining wait; 0 if it is unlimited. */
	readonly givesUpInMs: number;
	/** An estimate based on earlier leases; 0 if there is none. */
	readonly expectedWaitMs: number;
}

/** One edge of a wait-for graph: `owner` waits for the lock `waitsFor`, held by `heldBy`. */
export interface WaitStep {
	readonly owner: string;
	readonly waitsFor: string;
	readonly heldBy: string;
	readonly token: number;
	/** The lock of `heldBy`, if that is a subtree lock above `waitsFor` or a lock below it. */
	readonly via?: string;
	/** `heldBy` does not hold the lock, but is ahead of `owner` in its queue. */
	readonly queued: boolean;
}

/** A request that the holder finish its work and release the lock. The holder may ignore it. */
export interface Ask {
	readonly owner: string;
	readonly reason: string;
	readonly since: Date | undefined;
	/** The time allowed, counted from `since`. */
	readonly withinMs: number;
	/** How much of that time remained at the time of the response. */
	readonly dueInMs: number;
}

/** The state of a lock. It reflects every write that was acknowledged before the read started. */
export interface LockInfo {
	readonly name: string;
	/** The lock has a holder. Without one, a lock delay or `blockedBy` may still block it. */
	readonly held: boolean;
	/** The lock is in use as a subtree lock. */
	readonly tree: boolean;
	/** The total number of permits; 0 for a mutex or read-write lock. */
	readonly slots: number;
	/** The number of permits in use. */
	readonly taken: number;
	/** The window of a rate limit; 0 for other locks. */
	readonly perMs: number;
	/** An operator has set a limit, which takes precedence over the values that clients pass. */
	readonly limited: boolean;
	readonly holders: readonly Holder[];
	/** The total number of holders. `holders` may be truncated. */
	readonly holderCount: number;
	readonly queue: readonly Waiter[];
	/** The total number of waiters. `queue` may be truncated. */
	readonly queueLength: number;
	/** The remaining lock delay. */
	readonly blockedForMs: number;
	/** What would block a new exclusive request because of a subtree lock. */
	readonly blockedBy: Blocker | undefined;
	/** The estimated wait for a new request; 0 if there is no estimate. */
	readonly expectedWaitMs: number;
	/** The pending request to release the lock, if any. */
	readonly asked: Ask | undefined;
	/** The chain of locks and holders that the first holder is itself waiting for. */
	readonly waitsFor: readonly WaitStep[];
	/** The `waitsFor` chain contains a deadlock cycle. */
	readonly waitsInCircle: boolean;
}

/** A lease that has ended. */
export interface PastHold {
	readonly owner: string;
	readonly mode: "exclusive" | "shared";
	readonly token: number;
	readonly since: Date | undefined;
	readonly ended: Date | undefined;
	readonly heldForMs: number;
	readonly waitedMs: number;
	/** How it ended: `released`, `expired`, `revoked` or `handed_over`. */
	readonly end: string;
	/** The owner who broke the lock or received it in a handover. */
	readonly by: string;
	readonly reason: string;
}

/** The current and past holders of a lock, or its holders at one point in time. */
export interface History {
	readonly holders: readonly Holder[];
	/** Past leases, newest first. */
	readonly holds: readonly PastHold[];
}

/**
 * The status of a task.
 *
 * - `open`: the next attempt may start, now or after a delay.
 * - `failed`: no attempts are left.
 * - `unknown`: the claim on an at-most-once task was lost, and an operator must settle the task.
 */
export type TaskStatus = "open" | "running" | "done" | "failed" | "unknown";

/** The state of a task. */
export interface TaskInfo {
	readonly name: string;
	readonly status: TaskStatus;
	readonly attempt: number;
	/** The highest revision that has started; 0 if there is none. */
	readonly revision: number;
	/** 0 means unlimited. */
	readonly maxAttempts: number;
	readonly atMostOnce: boolean;
	readonly token: number;
	readonly since: Date | undefined;
	readonly owner: string;
	readonly metadata: string;
	readonly progress: string;
	/** The result, as the text that was reported. */
	readonly result: string;
	readonly error: string;
	readonly expiresInMs: number;
	readonly ended: Date | undefined;
	readonly claimableInMs: number;
	readonly forgottenInMs: number;
	/** The current scheduled run, if the task has a schedule. */
	readonly slot: Slot | undefined;
	readonly queueLength: number;
}

/** The period of one scheduled run, according to the cluster's wall clock. */
export interface Slot {
	readonly start: Date | undefined;
	readonly end: Date | undefined;
}

function modeOf(m: Fields): "exclusive" | "shared" {
	return m.text("mode") === "shared" ? "shared" : "exclusive";
}

export function holderOf(m: Fields): Holder {
	return {
		owner: m.text("owner"),
		metadata: m.text("metadata"),
		mode: modeOf(m),
		token: m.number("token"),
		since: m.date("since"),
		heldForMs: m.ms("held_for"),
		ttlMs: m.ms("ttl"),
		expiresInMs: m.ms("expires_in"),
		take: m.number("take") || 1,
		permits: m.numbers("permits"),
		set: m.number("set"),
	};
}

/** Returns the blocker that a lock, a waiter or an error response names, if any. */
export function blockerOf(m: Fields): Blocker | undefined {
	const by = m.object("blocked_by");
	return by && { name: by.text("name"), owner: by.text("owner"), token: by.number("token"), queued: by.flag("queued") };
}

function waiterOf(m: Fields): Waiter {
	return {
		owner: m.text("owner"),
		metadata: m.text("metadata"),
		mode: modeOf(m),
		take: m.number("take") || 1,
		position: m.number("position"),
		since: m.date("since"),
		waitedMs: m.ms("waited"),
		headStartMs: m.ms("head_start"),
		blockedBy: blockerOf(m),
		givesUpInMs: m.ms("gives_up_in"),
		expectedWaitMs: m.ms("expected_wait"),
	};
}

export function waitStepOf(m: Fields): WaitStep {
	return {
		owner: m.text("owner"),
		waitsFor: m.text("waits_for"),
		heldBy: m.text("held_by"),
		...(m.has("via") && { via: m.text("via") }),
		token: m.number("token"),
		queued: m.flag("queued"),
	};
}

export function askOf(m: Fields): Ask {
	return {
		owner: m.text("owner"),
		reason: m.text("reason"),
		since: m.date("since"),
		withinMs: m.ms("within"),
		dueInMs: m.ms("due_in"),
	};
}

export function lockInfoOf(m: Fields): LockInfo {
	const asked = m.object("asked");
	return {
		name: m.text("name"),
		held: m.flag("held"),
		tree: m.flag("tree"),
		slots: m.number("slots"),
		taken: m.number("taken"),
		perMs: m.ms("per"),
		limited: m.flag("limited"),
		holders: m.objects("holders").map(holderOf),
		holderCount: m.number("holder_count"),
		queue: m.objects("queue").map(waiterOf),
		queueLength: m.number("queue_length"),
		blockedForMs: m.ms("blocked_for"),
		blockedBy: blockerOf(m),
		expectedWaitMs: m.ms("expected_wait"),
		asked: asked && askOf(asked),
		waitsFor: m.objects("waits_for").map(waitStepOf),
		waitsInCircle: m.flag("waits_in_circle"),
	};
}

export function historyOf(m: Fields): History {
	return {
		holders: m.objects("holders").map(holderOf),
		holds: m.objects("holds").map((h) => ({
			owner: h.text("owner"),
			mode: modeOf(h),
			token: h.number("token"),
			since: h.date("since"),
			ended: h.date("ended"),
			heldForMs: h.ms("held_for"),
			waitedMs: h.ms("waited"),
			end: h.text("end"),
			by: h.text("by"),
			reason: h.text("reason"),
		})),
	};
}

export function taskInfoOf(m: Fields): TaskInfo {
	const slot = m.object("slot");
	return {
		name: m.text("name"),
		status: m.text("status") as TaskStatus,
		attempt: m.number("attempt"),
		revision: m.number("revision"),
		maxAttempts: m.number("max_attempts"),
		atMostOnce: m.flag("at_most_once"),
		token: m.number("token"),
		since: m.date("since"),
		owner: m.text("owner"),
		metadata: m.text("metadata"),
		progress: m.text("progress"),
		result: m.text("result"),
		error: m.text("error"),
		expiresInMs: m.ms("expires_in"),
		ended: m.date("ended"),
		claimableInMs: m.ms("claimable_in"),
		forgottenInMs: m.ms("forgotten_in"),
		slot: slot && slotOf(slot),
		queueLength: m.number("queue_length"),
	};
}

export function slotOf(m: Fields): Slot {
	return { start: m.date("start"), end: m.date("end") };
}
