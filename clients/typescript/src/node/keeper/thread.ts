// Renews leases in a worker thread, so that a blocked event loop costs none. This file is the
// application's side, and worker.ts is the thread's.
//
// The rule:
//
// 1. One thread serves all clients. It runs the same renewers and calls, on connections of its own.
// 2. It gets a lease before the caller does, because the caller's next statement may block.
// 3. It renews after a third of the TTL. The event loop renews any lease that reaches half of its
//    TTL, because the thread may be starved, or lack a route that a patch to `http` provides.
//    If all of the thread's renewals have failed so far, the event loop renews after a third too.
// 4. Every read of a lease's state first takes the thread's news, without a turn of the event loop.
//    Callbacks, acquires, releases and reports stay in the event loop.
// 5. If no thread can run, the event loop renews alone, and the client warns once.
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
	News,
} from "../../keeper/delegation.js";
import { installedHooks } from "../../transport/hooks.js";
import { onAbort } from "../../values/signals.js";
import { SOURCE } from "../renewal-source.js";
import type { Secure } from "../transport/tls.js";
import { BatchWriter } from "./mailbox.js";
import type { ClientSetup, Command, CredentialFiles, FromThread, WorkerData } from "./messages.js";

/** How long the event loop renews alone after a thread has failed, in ms. */
const RESTART_DELAY = 60_000;

/** The thread reads a lease's assignment within this share of its TTL, and within this many ms. */
const DELAY_SHARE = 1 / 30;
const MAX_DELAY = 1_000;

/** The thread is making progress if it has reported this many renewals in the last second. */
const MIN_RENEWAL_RATE = 200;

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

/** Returns the function by which one client gives its leases to the thread. */
export function delegateWith(credentials: Credentials): Delegate {
	return (client, lease) => {
		const delegation = new ThreadLease(client, credentials, lease);
		leases.set(delegation.id, delegation);
		delegation.update();
		return delegation;
	};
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
	lease.client.warn(
		"the renewal thread cannot run, so a blocked event loop can cost a lease " +
			`(with Node's permission model, pass --allow-worker): ${String(error)}`,
	);
}

class ThreadLease implements Delegation {
	readonly id = nextId++;
	readonly client: DelegatingClient;
	readonly credentials: Credentials;
	readonly lease: DelegatedLease;
	/**
	 * Callbacks run in the acquirer's asynchronous context, not in the one that started the thread.
	 */
	readonly #context = new AsyncResource("doubledutch");
	#news: News[] = [];

	constructor(client: DelegatingClient, credentials: Credentials, lease: DelegatedLease) {
		this.client = client;
		this.credentials = credentials;
		this.lease = lease;
	}

	get isActive(): boolean {
		return thread !== undefined && !thread.hasOnlyFailed;
	}

	isMakingProgress(): boolean {
		return thread?.isMakingProgress() ?? false;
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
		this.#news.push(news);
		if (this.#news.length > 1) return;

		void Promise.resolve().then(() => this.#context.runInAsyncScope(() => this.lease.onNews()));
	}

	takeNews(): readonly News[] {
		thread?.receiveAll();
		return this.#news.splice(0);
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
	/** When the thread's latest renewals were reported, oldest first. */
	readonly #renewalTimes = new Array<number>(MIN_RENEWAL_RATE).fill(-Infinity);
	/** Whether all of its renewals have failed, or `undefined` before the first result. */
	hasOnlyFailed: boolean | undefined;

	/** The clients whose settings the thread has, until they are garbage collected. */
	readonly #clientIds = new WeakMap<DelegatingClient, number>();
	readonly #clients = new Map<number, WeakRef<DelegatingClient>>();
	readonly #collected = new FinalizationRegistry<number>((client) => {
		this.#clients.delete(client);
		this.send({ kind: "forget", client });
	});

	constructor() {
		const { port1, port2 } = new threads.MessageChannel();
		const workerData: WorkerData = { port: port2, unread: this.#unread };

		// The source is a string, because bundlers lose a separate file, and rewrite a function.
		this.#worker = new threads.Worker(SOURCE, {
			eval: true,
			workerData,
			transferList: [port2],
			// The environment has the proxy variables. Loaders and monitoring agents must not run twice.
			env: { ...process.env, NODE_OPTIONS: "" },
			execArgv: [],
			// By default, Node pipes these to the application's streams, and adds listeners to them.
			stdout: true,
			stderr: true,
			resourceLimits: { codeRangeSizeMb: 16, maxYoungGenerationSizeMb: 4 },
		});
		this.#worker.on("error", (error) => this.#onEnd(error));
		this.#worker.on("exit", () => this.#onEnd("it was terminated"));
		this.#worker.unref();

		this.#port = port1;
		this.#port.on("message", (message: FromThread) => this.#receive(message));
		this.#port.unref();
	}

	/** Sends a lease's current assignment. Returns false if the thread has ended for being idle. */
	assign({ id, client, credentials, lease }: ThreadLease): boolean {
		const clientId = this.#clientIds.get(client) ?? this.#addClient(client, credentials);

		const hooks = installedHooks();
		if (hooks) this.#redirect();
		if (hooks?.serverStopped) onAbort(hooks.serverStopped, this.#redirect);

		const assignment = lease.assignment();
		const ttl = "timing" in assignment ? assignment.timing.ttl : Infinity;
		const delay = Math.min(ttl * DELAY_SHARE, MAX_DELAY);
		return this.send({ kind: "assign", lease: id, client: clientId, assignment }, delay);
	}

	readonly #redirect = (): void => void this.send({ kind: "redirect", url: installedHooks()?.url });

	#addClient(client: DelegatingClient, { secure, files }: Credentials): number {
		const { servers, tryTimeout, authHint, margin, apiKey } = client.settings;
		const setup: ClientSetup = {
			client: nextId++,
			settings: { servers, tryTimeout, authHint, margin },
			apiKey: apiKey(),
			secure: secure(),
			files,
		};

		// A certificate may be a Buffer, which JSON would garble. Later commands must not overtake it.
		this.#port.postMessage(setup);
		this.#writer = undefined;

		this.#clientIds.set(client, setup.client);
		this.#clients.set(setup.client, new WeakRef(client));
		this.#collected.register(client, setup.client);
		return setup.client;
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
			this.#receive(next.message as FromThread);
		}
	}

	isMakingProgress(): boolean {
		this.receiveAll();
		const [oldest = -Infinity] = this.#renewalTimes;
		return performance.now() - oldest < 1_000;
	}

	#receive(message: FromThread): void {
		if ("news" in message) {
			this.#record(message.news);
			leases.get(message.lease)?.addNews(message.news);
		} else {
			const client = this.#clients.get(message.client)?.deref();
			void Promise.resolve().then(() => client?.debug(message.debug));
		}
	}

	#record({ kind }: News): void {
		if (kind === "failed") this.hasOnlyFailed ??= true;
		if (kind !== "renewed") return;

		this.hasOnlyFailed = false;
		this.#renewalTimes.shift();
		this.#renewalTimes.push(performance.now());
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
