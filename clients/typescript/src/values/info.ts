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
	/** Present if an operator has force-released the lease. */
	readonly stopping?: Stop;
}

/**
 * The force-release of a lease or task claim that is stopping. To its holder, such a lease has
 * ended. It keeps its locks until the holder releases it or it expires.
 */
export interface Stop {
	/** The operator, or an empty string if that is unknown. */
	readonly by: string;
	readonly reason: string;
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
	/**
	 * The chain of locks and holders that the first holder is itself waiting for. If the lock has
	 * room, but its first waiter needs another lock, the chain starts at that waiter.
	 */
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
	/** Present if an operator has force-released the claim. */
	readonly stopping?: Stop;
}

/** The period of one scheduled run, according to the cluster's wall clock. */
export interface Slot {
	readonly start: Date | undefined;
	readonly end: Date | undefined;
}

function modeOf(fields: Fields): "exclusive" | "shared" {
	return fields.text("mode") === "shared" ? "shared" : "exclusive";
}

export function holderOf(fields: Fields): Holder {
	return {
		owner: fields.text("owner"),
		metadata: fields.text("metadata"),
		mode: modeOf(fields),
		token: fields.number("token"),
		since: fields.date("since"),
		heldForMs: fields.ms("held_for"),
		ttlMs: fields.ms("ttl"),
		expiresInMs: fields.ms("expires_in"),
		take: fields.number("take") || 1,
		permits: fields.numbers("permits"),
		set: fields.number("set"),
		...stoppingOf(fields),
	};
}

function stoppingOf(fields: Fields): { stopping?: Stop } {
	const stop = fields.object("stopping");
	return stop ? { stopping: { by: stop.text("by"), reason: stop.text("reason") } } : {};
}

/** Returns the blocker that a lock, a waiter or an error response names, if any. */
export function blockerOf(fields: Fields): Blocker | undefined {
	const by = fields.object("blocked_by");
	return (
		by && {
			name: by.text("name"),
			owner: by.text("owner"),
			token: by.number("token"),
			queued: by.flag("queued"),
		}
	);
}

function waiterOf(fields: Fields): Waiter {
	return {
		owner: fields.text("owner"),
		metadata: fields.text("metadata"),
		mode: modeOf(fields),
		take: fields.number("take") || 1,
		position: fields.number("position"),
		since: fields.date("since"),
		waitedMs: fields.ms("waited"),
		headStartMs: fields.ms("head_start"),
		blockedBy: blockerOf(fields),
		givesUpInMs: fields.ms("gives_up_in"),
		expectedWaitMs: fields.ms("expected_wait"),
	};
}

export function waitStepOf(fields: Fields): WaitStep {
	return {
		owner: fields.text("owner"),
		waitsFor: fields.text("waits_for"),
		heldBy: fields.text("held_by"),
		...(fields.has("via") && { via: fields.text("via") }),
		token: fields.number("token"),
		queued: fields.flag("queued"),
	};
}

export function askOf(fields: Fields): Ask {
	return {
		owner: fields.text("owner"),
		reason: fields.text("reason"),
		since: fields.date("since"),
		withinMs: fields.ms("within"),
		dueInMs: fields.ms("due_in"),
	};
}

export function lockInfoOf(fields: Fields): LockInfo {
	const asked = fields.object("asked");
	return {
		name: fields.text("name"),
		held: fields.flag("held"),
		tree: fields.flag("tree"),
		slots: fields.number("slots"),
		taken: fields.number("taken"),
		perMs: fields.ms("per"),
		limited: fields.flag("limited"),
		holders: fields.objects("holders").map(holderOf),
		holderCount: fields.number("holder_count"),
		queue: fields.objects("queue").map(waiterOf),
		queueLength: fields.number("queue_length"),
		blockedForMs: fields.ms("blocked_for"),
		blockedBy: blockerOf(fields),
		expectedWaitMs: fields.ms("expected_wait"),
		asked: asked && askOf(asked),
		waitsFor: fields.objects("waits_for").map(waitStepOf),
		waitsInCircle: fields.flag("waits_in_circle"),
	};
}

export function historyOf(fields: Fields): History {
	return {
		holders: fields.objects("holders").map(holderOf),
		holds: fields.objects("holds").map((hold) => ({
			owner: hold.text("owner"),
			mode: modeOf(hold),
			token: hold.number("token"),
			since: hold.date("since"),
			ended: hold.date("ended"),
			heldForMs: hold.ms("held_for"),
			waitedMs: hold.ms("waited"),
			end: hold.text("end"),
			by: hold.text("by"),
			reason: hold.text("reason"),
		})),
	};
}

export function taskInfoOf(fields: Fields): TaskInfo {
	const slot = fields.object("slot");
	return {
		name: fields.text("name"),
		status: fields.text("status") as TaskStatus,
		attempt: fields.number("attempt"),
		revision: fields.number("revision"),
		maxAttempts: fields.number("max_attempts"),
		atMostOnce: fields.flag("at_most_once"),
		token: fields.number("token"),
		since: fields.date("since"),
		owner: fields.text("owner"),
		metadata: fields.text("metadata"),
		progress: fields.text("progress"),
		result: fields.text("result"),
		error: fields.text("error"),
		expiresInMs: fields.ms("expires_in"),
		ended: fields.date("ended"),
		claimableInMs: fields.ms("claimable_in"),
		...stoppingOf(fields),
		forgottenInMs: fields.ms("forgotten_in"),
		slot: slot && slotOf(slot),
		queueLength: fields.number("queue_length"),
	};
}

export function slotOf(fields: Fields): Slot {
	return { start: fields.date("start"), end: fields.date("end") };
}
