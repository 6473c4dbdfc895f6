import { call, type Caller, type Request, type Result } from "./call.js";
import { ClosedError } from "./errors.js";
import type { Keeper } from "./keeper.js";
import type { Platform, Timer, WireRequest } from "./platform.js";
import { Meeting } from "./meeting.js";
import { type Endpoint, Pool } from "./pool.js";
import { either, onAbort } from "./signals.js";

/** A client's configuration. Times are in milliseconds. */
export interface Settings {
	readonly servers: readonly string[];
	/** Returns the API key for the next request, or an empty string. */
	readonly apiKey: () => string;
	readonly owner: string;
	readonly tryTimeout: number;
	readonly patience: number;
	/** `undefined` derives the margin from the TTL. */
	readonly margin: number | undefined;
	readonly log: Log | undefined;
}

/**
 * A logger, such as `console`, for lost leases (`warn`) and failovers (`debug`). Messages never
 * contain keys.
 */
export interface Log {
	debug(message: string): void;
	warn(message: string): void;
}

/** How long a release is retried. */
export const GIVE_BACK_FOR = 5_000;

/**
 * How often leases are checked against the clock. Timers stop during system suspend, but leases
 * keep expiring.
 */
const WATCH_PAUSE = 1_000;

/** How long releases may delay the exit of the process. */
const LAST_FOR = 1_000;

/** A request that releases a lease, a session or a queue position. */
export type Freeing = Omit<Request, "patience" | "until">;

/** The state that a client shares with its leases, sessions and task claims. */
export class Core implements Caller {
	readonly pool: Pool;
	readonly meeting = new Meeting(this);
	readonly #closing = new AbortController();
	readonly #held = new Set<Keeper>();
	readonly #returning = new Set<Promise<unknown>>();
	#watch: Timer | undefined;
	#forgetEnd: (() => void) | undefined;
	/** The releases to send if the process exits now. */
	readonly #behind = new Set<() => Freeing>();
	#forgetExit: (() => void) | undefined;

	constructor(
		readonly platform: Platform,
		readonly settings: Settings,
	) {
		this.pool = new Pool(platform, settings.servers);
	}

	get tryTimeout(): number {
		return this.settings.tryTimeout;
	}

	get closed(): boolean {
		return this.#closing.signal.aborted;
	}

	/** Aborts when the client is closed. */
	get closing(): AbortSignal {
		return this.#closing.signal;
	}

	debug(message: string): void {
		this.settings.log?.debug(`doubledutch: ${message}`);
	}

	warn(message: string): void {
		this.settings.log?.warn(`doubledutch: ${message}`);
	}

	wire(to: Endpoint, request: Request, leaves: () => void): WireRequest {
		const apiKey = this.settings.apiKey();
		return {
			method: request.method,
			url: to.base + request.path,
			headers: {
				...(request.body && { "Content-Type": "application/json" }),
				...(apiKey && { Authorization: `Bearer ${apiKey}` }),
				...request.headers,
			},
			body: request.body && JSON.stringify(request.body),
			last: request.last ?? false,
			leaves,
		};
	}

	/** Makes a call on behalf of the application. Closing the client aborts it. */
	async call(request: Request, signal?: AbortSignal): Promise<Result> {
		const both = either(signal, this.closing);
		try {
			return await call(this, request, both.signal);
		} finally {
			both.forget();
		}
	}

	/** Resolves after `ms`. Rejects if the signal aborts or the client is closed first. */
	async sleep(ms: number, signal?: AbortSignal): Promise<void> {
		const both = either(signal, this.closing);
		let forget: (() => void) | undefined;
		try {
			await new Promise<void>((resolve, reject) => {
				const timer = this.platform.after(ms, resolve);
				forget = onAbort(both.signal, () => {
					timer.cancel();
					reject(both.signal.reason as Error);
				});
			});
		} finally {
			forget?.();
			both.forget();
		}
	}

	/** Sends a release with a short retry timeout. It also works after the client is closed. */
	free(request: Freeing): Promise<Result> {
		const patience = request.last ? LAST_FOR : GIVE_BACK_FOR;
		return call(this, { ...request, patience, until: this.platform.now() + patience });
	}

	/** Registers a release to send if the process exits. Returns a function that unregisters it. */
	leaveBehind(freeing: () => Freeing): () => void {
		this.#behind.add(freeing);
		this.#forgetExit ??= this.platform.atExit(() => [...this.#behind].map((f) => this.#lastOf(f())));
		return () => {
			this.#behind.delete(freeing);
			if (this.#behind.size > 0) return;
			this.#forgetExit?.();
			this.#forgetExit = undefined;
		};
	}

	#lastOf(request: Freeing): WireRequest[] {
		return this.pool.all().map((to) => this.wire(to, { ...request, patience: 0, last: true }, () => undefined));
	}

	/** Runs background work that `close` waits for. */
	later(work: () => Promise<unknown>): void {
		const done = work().finally(() => this.#returning.delete(done));
		this.#returning.add(done);
	}

	/** Tracks a lease, to check it periodically and to end it when the client is closed. */
	hold(k: Keeper): void {
		this.#held.add(k);
		this.#forgetEnd ??= this.platform.atEnd(() => {
			for (const held of [...this.#held]) held.atEnd();
		});
		if (!this.#watch) this.#look();
	}

	letGo(k: Keeper): void {
		this.#held.delete(k);
		if (this.#held.size > 0) return;
		this.#watch?.cancel();
		this.#watch = undefined;
		this.#forgetEnd?.();
		this.#forgetEnd = undefined;
	}

	#look(): void {
		this.#watch = this.platform.after(
			WATCH_PAUSE,
			() => {
				this.#look();
				for (const k of [...this.#held]) k.look();
			},
			true,
		);
	}

	async close(): Promise<void> {
		const closed = new ClosedError("client_closed", "The client was closed.");
		for (const k of [...this.#held]) k.finish(closed);
		this.#closing.abort(closed);
		while (this.#returning.size > 0) await Promise.all(this.#returning);
	}
}
