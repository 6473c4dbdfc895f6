// The renewal thread. thread.ts has the rule.
//
// build.mjs bundles this file into the string in renewal-source.ts, so it must not import that
// string, not even indirectly.
import { performance } from "node:perf_hooks";
import { workerData } from "node:worker_threads";

import { Core, type Settings } from "../../call/core.js";
import type { Assignment } from "../../keeper/delegation.js";
import { Renewer } from "../../keeper/renewer.js";
import { HOOKS, type Hooks } from "../../transport/hooks.js";
import { LOG_PREFIX } from "../../values/log.js";
import { caFile, keyFile } from "../files.js";
import { nodePlatform } from "../transport/platform.js";
import { identityFiles, type Secure, secureOf } from "../transport/tls.js";
import { type Batch, readBatch } from "./mailbox.js";
import {
	type ClientSetup,
	type Command,
	type CredentialFiles,
	ENDED,
	type FromThread,
	type ToThread,
	type WorkerData,
} from "./messages.js";

/**
 * The thread ends after this many ms without a lease. Starting it again costs about 0.1 s of CPU.
 */
const IDLE_TIME = 8_000;

const { port, unread } = workerData as WorkerData;

function post(message: FromThread): void {
	port.postMessage(message);
}

/** The thread's copy of a client. */
class ThreadClient {
	readonly core: Core;
	/** What to add to the monotonic clock to get the application's time, or an earlier one. */
	#clockOffset = -Infinity;

	constructor({ client, settings, apiKey, secure, files }: ClientSetup) {
		const now = () => performance.now() + this.#clockOffset;
		const debug = (line: string) => post({ client, debug: line.slice(LOG_PREFIX.length) });

		const currentSecure = reloadedSecure(secure, files);
		const threadSettings: Settings = {
			...settings,
			apiKey: files.apiKey ? keyFile(files.apiKey, apiKey) : () => apiKey,
			log: { debug, warn: () => undefined }, // the application logs each loss itself
			// These apply only to the application's calls.
			owner: "",
			retryTimeout: 0,
			retryTimeoutIsExplicit: false,
			releaseOnExit: false,
		};
		const newCore = () => {
			const core = new Core({ ...nodePlatform(currentSecure), now }, threadSettings);
			core.pool.hasMadeContact = true; // the application has got a grant
			return core;
		};

		this.core = newCore();
		this.core.lister = newCore();
	}

	/**
	 * Adjusts the clock to a time that the application has read before the monotonic time
	 * `receivedAt`. The application's clock may jump ahead after a system suspend, but never runs
	 * slower than the monotonic one. So this clock can only be behind, by the delay of the fastest
	 * message, and that shortens a lease.
	 */
	adjustClock(applicationTime: number, receivedAt: number): void {
		this.#clockOffset = Math.max(this.#clockOffset, applicationTime - receivedAt);
	}
}

/** Returns TLS settings that start from the application's, and follow changes to their files. */
function reloadedSecure(initial: Secure, files: CredentialFiles): (reread?: boolean) => Secure {
	const { ca, cert, key } = initial;
	const identity = { ...(cert && { cert }), ...(key && { key }) };

	return secureOf(
		ca && !files.ca ? { ca } : {},
		ca && files.ca ? caFile(files.ca, [ca].flat()) : undefined,
		files.cert && files.key ? identityFiles(files.cert, files.key, identity) : () => identity,
	);
}

const clients = new Map<number, ThreadClient>();
const leases = new Map<number, { readonly renewer: Renewer; readonly assignment: Assignment }>();

/** Starts to renew a lease, or continues from a renewal that the application has made. */
function assign(id: number, client: ThreadClient, assignment: Assignment): void {
	if ("session" in assignment) {
		const session = leases.get(assignment.session)?.renewer;
		if (session) addRenewer(id, client, assignment, session).attachToParent();
		return;
	}

	const earlier = leases.get(id)?.renewer;
	if (earlier && !earlier.endReason()) {
		earlier.resume(assignment.timing);
		return;
	}

	addRenewer(id, client, assignment).resume(assignment.timing);
	if (!earlier) return;

	// The lease had ended here, but the application has kept it. A session needs its locks again.
	earlier.release();
	for (const [lockId, { assignment: lock }] of [...leases]) {
		if ("session" in lock && lock.session === id) assign(lockId, client, lock);
	}
}

function addRenewer(
	id: number,
	{ core }: ThreadClient,
	assignment: Assignment,
	session?: Renewer,
): Renewer {
	const renewer = new Renewer(core, "the lease", assignment.subject, session);
	renewer.beforeRenewal = executePending; // the lease may have been released
	renewer.renewalLingers = true;
	renewer.onNews = (news) => post({ lease: id, news });
	// The application ends the assignment of a lost claim when its function has ended.
	renewer.isWorking = assignment.subject.kind === "claim";

	leases.set(id, { renewer, assignment });
	return renewer;
}

/** The batch to which the application may still be appending. */
let pending: { batch: Batch; arrivedAt: number; timer: NodeJS.Timeout } | undefined;

function executePending(): void {
	if (!pending) return;
	const { batch, arrivedAt, timer } = pending;
	pending = undefined;
	clearTimeout(timer);

	execute(readBatch(batch) as Command[], arrivedAt);
	Atomics.sub(unread, 0, 1);
	idleTimer.refresh();
}

function execute(commands: readonly Command[], arrivedAt: number): void {
	const closedAt = performance.now();

	// Most locks are released within their own batch, and need no renewer.
	const ended = new Set<number>();
	for (const command of commands) if (command.kind === "end") ended.add(command.lease);

	for (const command of commands) {
		switch (command.kind) {
			case "assign": {
				const { lease, assignment } = command;
				const client = clients.get(command.client);
				// Only the first command was certainly written before the batch arrived.
				const receivedAt = command === commands[0] ? arrivedAt : closedAt;
				if ("timing" in assignment) client?.adjustClock(assignment.timing.now, receivedAt);
				if (client && !ended.has(lease)) assign(lease, client, assignment);
				break;
			}
			case "end":
				leases.get(command.lease)?.renewer.release();
				leases.delete(command.lease);
				break;
			case "forget":
				clients.delete(command.client);
				break;
			case "redirect":
				Reflect.set(globalThis, HOOKS, { url: command.url } satisfies Hooks);
				break;
		}
	}
}

const idleTimer = setTimeout(() => {
	const mayEnd = leases.size === 0 && Atomics.compareExchange(unread, 0, 0, ENDED) === 0;
	if (mayEnd) process.exit(); // in a worker, this ends only the thread
}, IDLE_TIME);

port.on("message", (message: ToThread) => {
	if ("settings" in message) {
		clients.set(message.client, new ThreadClient(message));
		return;
	}

	const arrivedAt = performance.now();
	executePending();
	pending = { batch: message, arrivedAt, timer: setTimeout(executePending, message.delay) };
});
