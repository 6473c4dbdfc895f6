// The renewal thread. thread.ts has the rule.
//
// build.mjs bundles this file into the string in renewal-source.ts, so it must not import that
// string, not even indirectly.
import { performance } from "node:perf_hooks";
import { workerData } from "node:worker_threads";

import { Core, type Settings } from "../../call/core.js";
import type { Assignment } from "../../keeper/delegation.js";
import { Keeper } from "../../keeper/keeper.js";
import type { News } from "../../keeper/renewable.js";
import { HOOKS, type Hooks } from "../../transport/hooks.js";
import { LOG_PREFIX } from "../../values/log.js";
import { caFile, keyFile } from "../files.js";
import { adoptDefaultCAs } from "../transport/default-cas.js";
import { adoptLookup } from "../transport/lookup.js";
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
import { LeaseRecord, SessionLockRecord } from "./records.js";

/**
 * The thread ends after this many ms without a lease. Starting it again costs about 0.1 s of CPU.
 */
const IDLE_TIME = 8_000;

const { port, unread } = workerData as WorkerData;

const outbox: FromThread[] = [];

/** Posts a report, in one message with all that follow it before the thread waits again. */
function post(report: FromThread): void {
	if (outbox.push(report) === 1) queueMicrotask(() => port.postMessage(outbox.splice(0)));
}

/** The thread's copy of a client. */
class ClientCopy {
	readonly keeper: Keeper;
	/** The keeper's connections. */
	readonly #core: Core;
	/** Checks sessions, so that a timeout there costs the keeper neither its connection nor its node. */
	readonly lister: Core;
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
			margin: undefined,
			retryTimeout: 0,
			retryTimeoutIsExplicit: false,
			releaseOnExit: false,
		};
		const newCore = () => {
			const core = new Core({ ...nodePlatform(currentSecure), now }, threadSettings);
			core.pool.hasMadeContact = true; // the application has got a grant
			return core;
		};

		this.#core = newCore();
		this.lister = newCore();
		this.keeper = new Keeper(this.#core, {
			isApplication: false,
			isBackup: () => false,
			readMailbox: executePending,
			onRenewal: () => undefined,
			onRouteRejected: (routeWarning) => post({ client, routeWarning }),
		});
	}

	/** Makes an idle keeper start at the application's node. */
	prefer(server: number): void {
		this.#core.pool.preferred = server;
		this.lister.pool.preferred = server;
	}

	close(): void {
		this.keeper.close();
		void this.#core.close();
		void this.lister.close();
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

const clients = new Map<number, ClientCopy>();
const leases = new Map<number, LeaseRecord | SessionLockRecord>();

/** Starts to renew a lease, or continues from a renewal that the application has made. */
function assign(id: number, { keeper, lister }: ClientCopy, assignment: Assignment): void {
	const { subject } = assignment;
	const tell = (news: News) => post({ lease: id, news });
	const earlier = leases.get(id);

	if ("session" in assignment) {
		const session = leases.get(assignment.session);
		if (earlier || !(session instanceof LeaseRecord) || !session.check) return;
		leases.set(id, new SessionLockRecord(subject, assignment.token, session.check, tell));
	} else if (earlier instanceof LeaseRecord) {
		earlier.resume(assignment.timing);
	} else {
		leases.set(id, new LeaseRecord(subject, assignment.timing, keeper, lister, tell));
	}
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

	// Most locks are released within their own batch, and need no record.
	const ended = new Set<number>();
	for (const command of commands) if (command.kind === "end") ended.add(command.lease);

	for (const command of commands) {
		switch (command.kind) {
			case "assign": {
				const { lease, assignment } = command;
				const client = clients.get(command.client);
				// Only the first command was certainly written before the batch arrived.
				const receivedAt = command === commands[0] ? arrivedAt : closedAt;
				if ("timing" in assignment) client?.adjustClock(assignment.now, receivedAt);
				client?.prefer(command.server);
				if (client && !ended.has(lease)) assign(lease, client, assignment);
				break;
			}
			case "end":
				leases.get(command.lease)?.end();
				leases.delete(command.lease);
				break;
			case "close":
				clients.get(command.client)?.close();
				clients.delete(command.client);
				break;
			case "lookup":
				adoptLookup(command.resolved);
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
		clients.set(message.client, new ClientCopy(message));
		return;
	}
	if ("defaultCAs" in message) {
		adoptDefaultCAs(message.defaultCAs);
		return;
	}

	const arrivedAt = performance.now();
	executePending();
	pending = { batch: message, arrivedAt, timer: setTimeout(executePending, message.delay) };
});
