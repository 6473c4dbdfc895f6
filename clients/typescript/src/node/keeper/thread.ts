// Renews leases in a worker thread, so that a blocked event loop costs none. This file is the
// application's side, and worker.ts is the thread's.
//
// The rule:
//
// 1. One thread serves all clients. It runs a keeper for each, on connections of its own.
// 2. It gets a lease before the caller does, because the caller's next statement may block.
// 3. It renews after a third of the TTL. The event loop's keeper renews any lease that reaches half
//    of its TTL, because the thread may be starved, or lack a route that a patch to `http` provides.
//    If all of the thread's requests have failed so far, the event loop renews after a third too.
// 4. Every read of a lease's state first takes the thread's news, without a turn of the event loop.
//    Callbacks, acquires, releases and reports stay in the event loop.
// 5. If no thread can run, or only the event loop's renewals succeed, the client warns once.
//
// For example, a holder with a TTL of 30 s calls `execSync` for a minute. The thread renews six
// times, and posts each result. The holder's next `lease.check()` reads those results, and passes.
import { AsyncResource } from "node:async_hooks";
import * as threads from "node:worker_threads";

import type {
	Delegate,
	DelegatedLease,
	DelegatingClient,
	Delegation,
	NewDelegate,
} from "../../keeper/delegation.js";
import type { News } from "../../keeper/renewable.js";
import { installedHooks } from "../../transport/hooks.js";
import { onAbort } from "../../values/signals.js";
import { SOURCE } from "../renewal-source.js";
import { startWorker } from "../start-worker.js";
import { defaultCAsFor } from "../transport/default-cas.js";
import { watchLookups } from "../transport/lookup.js";
import type { Secure } from "../transport/tls.js";
import { ThreadHealth } from "./health.js";
import { BatchWriter } from "./mailbox.js";
import type { Command, CredentialFiles, FromThread, ToThread, WorkerData } from "./messages.js";

/** How long the event loop renews alone after a thread has failed, in ms. */
const RESTART_DELAY = 60_000;

/** The thread reads a lease's assignment within this share of its TTL, and within this many ms. */
const DELAY_SHARE = 1 / 30;
const MAX_DELAY = 1_000;

const NO_NEWS: readonly News[] = [];

/** The credentials of a client, apart from its API key. */
interface Credentials {
	readonly secure: () => Secure;
	readonly files: CredentialFiles;
}

/** The leases by their IDs. A session comes before its locks. A running thread has all of them. */
const leases = new Map<number, ThreadLease>();
let thread: RenewalThread | undefined;
/** The next free ID of a lease or client. */
let nextId = 0;
/** A thread has failed, and it is too early for the next. */
let isSuspended = false;
let hasWarned = false;

/** Returns the function by which a client with these credentials gets its share of the thread. */
export function delegateWith(credentials: Credentials): NewDelegate {
	return (core) => new ThreadClient(core, credentials);
}

/** Starts a thread for all leases. It boots even if the event loop is blocked from now on. */
function startThread(): void {
	try {
		thread = new RenewalThread();
		for (const lease of leases.values()) thread.assign(lease);
	} catch (error) {
		suspend(error);
	}
}

/** Leaves the renewals to the event loop for a while. */
function suspend(error: unknown): void {
	thread?.stop();
	thread = undefined;

	isSuspended = true;
	setTimeout(() => {
		isSuspended = false;
		if (leases.size > 0) startThread();
	}, RESTART_DELAY).unref();

	const [lease] = leases.values();
	if (hasWarned || !lease) return;
	hasWarned = true;
	lease.client.core.warn(
		"the renewal thread cannot run, so a blocked event loop can cost a lease " +
			`(with Node's permission model, pass --allow-worker): ${String(error)}`,
	);
}

class ThreadClient implements Delegate {
	readonly id = nextId++;
	readonly core: DelegatingClient;
	readonly credentials: Credentials;
	readonly health: ThreadHealth;

	constructor(core: DelegatingClient, credentials: Credentials) {
		this.core = core;
		this.credentials = credentials;
		this.health = new ThreadHealth((warning) => core.warn(warning));
	}

	get isActive(): boolean {
		return thread !== undefined && !this.health.hasOnlyFailed;
	}

	add(lease: DelegatedLease): Delegation {
		const delegation = new ThreadLease(this, lease);
		leases.set(delegation.id, delegation);
		delegation.update();
		return delegation;
	}

	receive(): void {
		thread?.receiveAll();
	}

	recordOwnRenewal(now: number): void {
		this.health.recordOwnRenewal(now);
	}

	close(): void {
		thread?.closeClient(this.id);
	}
}

class ThreadLease implements Delegation {
	readonly id = nextId++;
	readonly client: ThreadClient;
	readonly lease: DelegatedLease;
	/**
	 * Callbacks run in the acquirer's asynchronous context, not in the one that started the thread.
	 */
	readonly #context = new AsyncResource("doubledutch");
	#news: News[] = [];

	constructor(client: ThreadClient, lease: DelegatedLease) {
		this.client = client;
		this.lease = lease;
	}

	update(): void {
		if (isSuspended) return;

		try {
			if (!thread?.assign(this)) startThread();
		} catch (error) {
			suspend(error);
		}
	}

	/** Stores news. It calls nothing at once, because another lease may be taking its own news. */
	addNews(news: News): void {
		this.client.health.recordNews(news);
		if (this.#news.push(news) === 1) this.defer(() => this.lease.onNews());
	}

	takeNews(): readonly News[] {
		return this.#news.length === 0 ? NO_NEWS : this.#news.splice(0);
	}

	defer(callback: () => void): void {
		void Promise.resolve().then(() => this.#context.runInAsyncScope(callback));
	}

	end(): void {
		leases.delete(this.id);
		thread?.send({ kind: "end", lease: this.id });
	}
}

/** One worker thread, from its start until it fails or has been idle. */
class RenewalThread {
	readonly #worker: threads.Worker;
	readonly #port: threads.MessagePort;
	readonly #unread = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
	#writer: BatchWriter | undefined;
	/** The application's default CAs, as the thread has them. */
	#defaultCAs: readonly string[] | undefined;

	/** The clients whose settings the thread has, until they are closed or garbage collected. */
	readonly #clients = new Map<number, WeakRef<ThreadClient>>();
	readonly #collected = new FinalizationRegistry<number>((client) => this.closeClient(client));

	constructor() {
		const { port1, port2 } = new threads.MessageChannel();
		const workerData: WorkerData = { port: port2, unread: this.#unread };

		this.#worker = startWorker(SOURCE, { workerData, transferList: [port2] });
		this.#worker.on("error", (error) => this.#onEnd(error));
		this.#worker.on("exit", () => this.#onEnd("it was terminated"));

		this.#port = port1;
		this.#port.on("message", (reports: FromThread[]) => this.#receive(reports));
		this.#port.unref();

		// The thread's own first lookup could wait behind the application's work in libuv's pool.
		watchLookups((resolved) => void this.send({ kind: "lookup", resolved }));
	}

	/** Sends a lease's current assignment. Returns false if the thread has ended for being idle. */
	assign({ id, client, lease }: ThreadLease): boolean {
		if (!this.#clients.has(client.id)) this.#addClient(client);
		this.#shareDefaultCAs(client);

		const hooks = installedHooks();
		if (hooks) this.#redirect();
		if (hooks?.serverStopped) onAbort(hooks.serverStopped, this.#redirect);

		const assignment = lease.assignment();
		const ttl = "timing" in assignment ? assignment.timing.ttl : Infinity;
		const delay = Math.min(ttl * DELAY_SHARE, MAX_DELAY);
		const server = client.core.pool.preferred;
		return this.send({ kind: "assign", lease: id, client: client.id, server, assignment }, delay);
	}

	readonly #redirect = (): void => void this.send({ kind: "redirect", url: installedHooks()?.url });

	#addClient(client: ThreadClient): void {
		const { servers, tryTimeout, authHint, apiKey } = client.core.settings;
		const { secure, files } = client.credentials;

		// A certificate may be a Buffer, which the JSON of a batch would garble.
		const settings = { servers, tryTimeout, authHint };
		this.#post({ client: client.id, settings, apiKey: apiKey(), secure: secure(), files });

		this.#clients.set(client.id, new WeakRef(client));
		this.#collected.register(client, client.id);
	}

	#shareDefaultCAs({ core, credentials }: ThreadClient): void {
		const defaultCAs = defaultCAsFor(core.settings.servers, credentials.secure);
		if (!defaultCAs || defaultCAs === this.#defaultCAs) return;

		this.#defaultCAs = defaultCAs;
		this.#post({ defaultCAs });
	}

	closeClient(client: number): void {
		if (this.#clients.delete(client)) this.send({ kind: "close", client }, 0);
	}

	/** Posts a message outside of a batch. Later commands start a new one, and so cannot overtake it. */
	#post(message: ToThread): void {
		this.#port.postMessage(message);
		this.#writer = undefined;
	}

	/** Returns false if the thread has ended for being idle. */
	send(command: Command, delay = MAX_DELAY): boolean {
		const json = JSON.stringify(command);
		if (this.#writer?.append(json, delay)) return true;

		this.#writer = undefined;
		if (Atomics.add(this.#unread, 0, 1) < 0) return false;

		this.#writer = new BatchWriter(json, delay);
		this.#port.postMessage(this.#writer.batch);
		return true;
	}

	/** Receives the messages that the event loop has had no chance to deliver. */
	receiveAll(): void {
		for (;;) {
			const next = threads.receiveMessageOnPort(this.#port);
			if (!next) return;
			this.#receive(next.message as FromThread[]);
		}
	}

	#receive(reports: readonly FromThread[]): void {
		for (const report of reports) {
			if ("news" in report) {
				leases.get(report.lease)?.addNews(report.news);
				continue;
			}

			const core = this.#clients.get(report.client)?.deref()?.core;
			void Promise.resolve().then(() => {
				if ("debug" in report) core?.debug(report.debug);
				else core?.warnOfRoute(report.routeWarning);
			});
		}
	}

	#onEnd(why: unknown): void {
		if (thread !== this) return;

		const wasIdle = Atomics.load(this.#unread, 0) < 0;
		if (wasIdle) thread = undefined;
		else suspend(why);
	}

	stop(): void {
		this.receiveAll();
		void this.#worker.terminate();
	}
}
