import type { ResponseHead } from "../values/problem.js";

/** The runtime services that the client needs, from Node, a browser, or a simulation. */
export interface Platform {
	/** A monotonic clock in milliseconds that, where possible, runs during system suspend. */
	now(): number;
	/**
	 * Calls `callback` after `ms`, or after {@link MAX_DELAY} if that is less. A background timer
	 * does not keep the process alive.
	 */
	after(ms: number, callback: () => void, background?: boolean): Timer;
	/**
	 * Returns a function that calls `callback` outside of the caller's asynchronous context, and so in
	 * no trace. A platform without such contexts lacks this method.
	 */
	untraced?(callback: () => void): () => void;
	/** Returns a random number in [0, 1). */
	random(): number;
	/** Fills the array with cryptographically secure random bytes. */
	fill(bytes: Uint8Array): void;
	/**
	 * Sends one HTTP request. Throws a {@link TransportError}, or anything once `signal` aborts.
	 * After a 401, the connection is not used again.
	 */
	send(request: WireRequest, signal: Signal): Promise<WireReply>;
	/**
	 * Like `send`, on a connection of its own, which does not keep the process alive once it is
	 * open. A platform that cannot choose its connections lacks this method.
	 */
	sendSeparately?(request: WireRequest, signal: Signal): Promise<WireReply>;
	/**
	 * Returns `undefined` if a request to this endpoint may be sent now. Otherwise it queues the
	 * request until it can have a connection, and later calls `start`, which must `send` at once. A
	 * platform without connection queues lacks this method.
	 */
	enqueue?(base: string, lane: Lane, start: () => void): Ticket | undefined;
	/**
	 * Closes the idle connections to an endpoint after one of its connections has failed. A load
	 * balancer that silently dropped one has usually dropped them all.
	 */
	closeIdle(base: string): void;
	/** Rereads the files of the client certificate, and returns whether the client has one. */
	reloadCertificate?(): boolean;
	/**
	 * Calls `callback` when a browser's page closes, which ends all of its work. Returns an undo
	 * function. The exit of a process proves no such thing, so Node lacks this method.
	 */
	onOrderlyExit?(callback: () => void): () => void;
	/**
	 * Runs `cleanup` when the process exits or the page closes. Returns an undo function. The client's
	 * own threads lack this method.
	 */
	onAbruptExit?(cleanup: ExitCleanup): () => void;
	/**
	 * Resolves when the undo functions of `onAbruptExit` have taken effect. A call that ends a lease
	 * or a wait awaits this, so that the application's next step gets signals as it would without a
	 * client. The platform may postpone frequent removals, unless `force` is set.
	 */
	exitListenersRemoved?(force?: boolean): Promise<void>;
	/** Returns the default owner, which identifies this process in listings. */
	owner(): string;
}

/**
 * The class of a request in a connection queue.
 *
 * - `renewal`: a renewal, or a task's progress report.
 * - `release`: a release, or a task's final report.
 * - `established`: a request of an operation that the server has accepted, such as a waiter's next
 *   long poll.
 * - `new waiter`: the first long poll of a wait that is longer than the try timeout.
 * - `other`: any other request, such as a try-lock.
 */
export type Lane = "renewal" | "release" | "established" | "new waiter" | "other";

/** A request's place in a connection queue. */
export interface Ticket {
	/**
	 * Returns when the queue last moved, on the platform's clock. The wait up to then is due to this
	 * process, and only the rest is the endpoint's silence.
	 */
	lastProgress(): number;
	/** Leaves the queue, if the request is still in it. */
	cancel(): void;
}

/** What a client does at an exit. */
export interface ExitCleanup {
	/** Returns the requests to send. Each element lists the alternative request for each server. */
	requests(): readonly (readonly WireRequest[])[];
	/** Aborts the signals of all leases, and leaves the leases to expire. Only for a process. */
	abandonLeases(): void;
}

/** What a transport needs of an `AbortSignal`. */
export interface Signal {
	readonly aborted: boolean;
	addEventListener(type: "abort", listener: () => void): void;
	removeEventListener(type: "abort", listener: () => void): void;
}

/** A controller that is its own signal. It costs much less than Node's `AbortController`. */
export class Abort implements Signal {
	aborted = false;
	#listeners: (() => void)[] = [];

	addEventListener(_: "abort", listener: () => void): void {
		this.#listeners.push(listener);
	}

	removeEventListener(_: "abort", listener: () => void): void {
		this.#listeners = this.#listeners.filter((other) => other !== listener);
	}

	abort(): void {
		this.aborted = true;
		for (const listener of this.#listeners.splice(0)) listener();
	}
}

/** About 24.8 days. With a longer delay, `setTimeout` fires at once. */
export const MAX_DELAY = 2 ** 31 - 1;

export interface Timer {
	cancel(): void;
}

/** How a transport treats a request. */
export interface WireOptions {
	/** The page may be about to unload. */
	readonly atUnload?: boolean | undefined;
	/** It succeeds only at a server that has granted its lease, session or claim. */
	readonly needsLease?: boolean | undefined;
	/** For such a request, whether a response of status 200 shows that. By default, each does. */
	readonly findsLease?: ((body: string) => boolean) | undefined;
	/** Once it has a connection, it does not keep the process alive. */
	readonly isBackground?: boolean | undefined;
}

export interface WireRequest extends WireOptions {
	readonly method: string;
	/** Normalized and percent-encoded, because a transport may send its path as it is. */
	readonly url: string;
	readonly headers: Readonly<Record<string, string>>;
	readonly body: string | undefined;
	/** Called before any part of the request is sent. */
	readonly onSend: () => void;
}

export interface WireReply extends ResponseHead {
	/** Returns the whole body. Throws a {@link TransportError} if it is truncated. */
	text(): Promise<string>;
	/** Yields the body as it arrives. */
	chunks(): AsyncIterable<string>;
}

/**
 * A recognized connection failure.
 *
 * - `closed`: the connection was refused.
 * - `late`: the response timed out.
 * - `certificate`: the server's certificate is not trusted.
 * - `client certificate`: the server rejected the client's certificate.
 * - `plain`: the address says HTTPS, but the server uses plain HTTP.
 * - `secure`: the address says HTTP, but the server uses HTTPS.
 * - `http2`: the endpoint accepts only HTTP/2.
 * - `foreign`: a 2xx response came from something other than DoubleDutch.
 * - `misrouted`: an error response came from something other than DoubleDutch.
 */
export type FailureKind =
	| "closed"
	| "late"
	| "certificate"
	| "client certificate"
	| "plain"
	| "secure"
	| "http2"
	| "foreign"
	| "misrouted";

/** No response was received, or only part of one. */
export class TransportError extends Error {
	override readonly name = "NoAnswer";
	/** The server certainly did not receive the request. */
	readonly unsent: boolean;
	/** The cause, if it was recognized. */
	readonly kind: FailureKind | undefined;

	constructor(message: string, unsent = false, kind?: FailureKind) {
		super(message);
		this.unsent = unsent;
		this.kind = kind;
	}
}

/**
 * Combines two clocks into one that is monotonic and includes system suspend.
 *
 * On some systems, `monotonic` stops during suspend. `other` keeps running, but may be coarse or
 * may be set. When `other` advances more than `monotonic` by more than its `resolution`, the
 * difference counts as suspend. An error therefore ends leases too early, never too late.
 */
export function suspendAwareClock(
	monotonic: () => number,
	other: () => number,
	resolution: number,
): () => number {
	let slept = 0;
	let lastMonotonic = monotonic();
	let lastOther = other();

	return () => {
		const nowMonotonic = monotonic();
		const nowOther = other();
		const missed = nowOther - lastOther - (nowMonotonic - lastMonotonic);
		if (missed > resolution) slept += missed + resolution;

		lastMonotonic = nowMonotonic;
		lastOther = nowOther;
		return nowMonotonic + slept;
	};
}
