// Keeps a burst of calls from becoming a burst of TLS handshakes. A handshake costs as much CPU as
// up to ten requests. If each call opened a connection, and each timeout another, a burst would
// starve the whole process, and its renewals too. See docs/adr/0038-bursts.md.
//
// The rule:
//
// 1. Each HTTPS address has a queue, which bounds the handshakes in progress, not the connections.
//    A waiter's connection does not count, and a hung handshake soon stops counting.
// 2. A queued request takes the first connection that becomes idle, or opens one when there is
//    room. While responses keep the process busy, only renewals open one.
// 3. Renewals go first, then releases and reports. The other requests take turns (lanes.ts).
// 4. Time in a moving queue is not the server's silence, and counts against no timeout. The queue
//    reports its last progress, and the call's clock does the rest (call-clock.ts).
// 5. A call stays only until its queue deadline, except a release or report (queue-wait.ts).
// 6. Nothing is lost in the queue. An acquire leaves it when its call ends, and an exit or a close
//    sends the queued releases and reports (core.ts).
//
// For example, a new client makes 500 calls of `withLock` at once. The first 32 open connections,
// and 468 take a ticket. As the handshakes finish, the next requests start theirs. Then the grants
// arrive. Each connection carries its lock's release, and goes on to the oldest ticket. Handling
// those responses now fills the turns of the event loop, so the pool all but stops growing, and a
// fraction of 500 connections serves all calls. A renewal that is due meanwhile gets the very next
// connection.
//
// Only the direct connections of our own agent are tracked, so nothing queues if another library
// has replaced the agent, or for a proxy's tunnel.
import { AsyncResource } from "node:async_hooks";
import type { EventEmitter } from "node:events";

import type { Lane, Platform, Ticket } from "../../transport/platform.js";
import { nextTurn } from "../event-loop.js";
import { Lanes } from "./lanes.js";

/**
 * How many handshakes may be in progress. An ordinary server's concurrent requests stay below this
 * number. A lower one would slow a burst to a distant server, whose handshakes mostly wait.
 */
const MAX_HANDSHAKES = 32;

/**
 * For how many ms the handshakes in progress may have occupied the event loop with their start.
 * This lowers their number in a process that is short of CPU, where the rest of a handshake takes
 * several times as long again. With a quarter of a slow core, 32 of them take over a second, which
 * is all that a try-lock gives each of three addresses. It would fail over, and add yet more. A
 * lower value would slow a burst in a blocked event loop, which starts only this much per turn.
 */
const MAX_START_TIME = 100;

/**
 * How many handshakes may be in progress, however long their start took. A single start can be slow
 * for another reason: the first one parses the CA certificates.
 */
const MIN_HANDSHAKES = 8;

/**
 * For how many ms a handshake counts. One that takes longer is distant or hung, and uses no CPU
 * meanwhile, so it must not keep others from starting.
 */
const HANDSHAKE_COUNTS_FOR = 100;

/**
 * The process is busy if handling responses takes more than this share of a turn of the event loop.
 * More connections would then only lengthen the turns. Without this test, each finished handshake
 * would start the next, until every call had a connection.
 */
const BUSY_SHARE = 1 / 4;

/**
 * For how many ms after the last response handshakes alone count as progress. They must count for
 * a while, because a new waiter gets no response for a second. They must not count for ever,
 * because a TLS proxy completes them even for a hung server.
 */
const MAX_PARTIAL_PROGRESS = 2_000;

/** A request that waits for a connection. */
interface QueuedRequest {
	/** Sends the request at once, which takes an idle connection or else opens one. */
	readonly start: () => void;
	/** The caller's asynchronous context, without which a tracer would credit another caller. */
	readonly context: AsyncResource;
}

/**
 * The requests that wait for a connection to one address.
 *
 * The agent owns the connections, and the queue only decides when a request is passed to it. It
 * learns what happens from {@link trackConnection} and {@link recordResponse}.
 */
export class ConnectionQueue {
	readonly #clock: Pick<Platform, "now" | "after">;
	readonly #lanes = new Lanes<QueuedRequest>();
	/** The handshakes that count, each with the ms that its start took. */
	readonly #handshakes = new Map<EventEmitter, number>();
	/** Asks the agent that opened the newest connection. A reloaded certificate gets a new agent. */
	#hasIdleConnection = () => false;
	/** A request has been queued at some time. */
	#hasSeenBurst = false;

	/** The queue became non-empty in this turn, so the address has had no chance to respond. */
	#isInFirstTurn = false;
	#firstTurnEnded = -Infinity;
	#lastHandshake = -Infinity;
	#lastResponse = -Infinity;

	#isEndOfTurnScheduled = false;
	#turnBegan = -Infinity;
	#firstResponseOfTurn: number | undefined;

	constructor(clock: Pick<Platform, "now" | "after">) {
		this.#clock = clock;
	}

	/** Returns `undefined` if the request may be sent now. Otherwise it calls `start` later. */
	enqueue(lane: Lane, start: () => void): Ticket | undefined {
		if (this.#mayBypass(lane)) return undefined;

		if (this.#lanes.isEmpty()) this.#isInFirstTurn = true;
		this.#hasSeenBurst = true;

		const request = { start, context: new AsyncResource("doubledutch") };
		this.#lanes.add(lane, request);
		this.#scheduleEndOfTurn();
		return { lastProgress: this.#lastProgress, cancel: () => this.#lanes.delete(lane, request) };
	}

	/** Returns whether a new request needs no ticket. */
	#mayBypass(lane: Lane): boolean {
		if (this.#lanes.hasRequestAheadOf(lane)) return false;
		if (this.#hasIdleConnection()) return true;

		// A burst leaves fewer connections than leases, so their releases may need handshakes, which
		// an exit would cut off. Such a release takes a ticket even if there is room, because an exit
		// sends only those that have had one. That delays it until the end of this turn.
		if (lane === "release" && this.#hasSeenBurst) return false;
		return this.#lanes.isEmpty() && this.#hasRoomForHandshake();
	}

	#hasRoomForHandshake(): boolean {
		const count = this.#handshakes.size;
		if (count < MIN_HANDSHAKES) return true;
		if (count >= MAX_HANDSHAKES) return false;

		const startTime = [...this.#handshakes.values()].reduce((sum, ms) => sum + ms);
		return startTime < MAX_START_TIME;
	}

	/**
	 * Counts the handshake of a new connection, which took `startTime` ms to start, and notices
	 * whenever the connection becomes idle.
	 */
	trackConnection(socket: EventEmitter, startTime: number, hasIdleConnection: () => boolean): void {
		this.#hasIdleConnection = hasIdleConnection;

		const stopCounting = () => {
			timer.cancel();
			if (this.#handshakes.delete(socket)) this.#scheduleEndOfTurn();
		};
		const timer = this.#clock.after(HANDSHAKE_COUNTS_FOR, stopCounting, true);
		this.#handshakes.set(socket, startTime);

		socket.once("secureConnect", () => {
			this.#lastHandshake = this.#clock.now();
			stopCounting();
		});
		// A refused connection fails only its own request, and makes room for the next. So a dead
		// address empties its queue quickly, and one dead node behind a balancer does not.
		socket.once("close", stopCounting);
		socket.on("free", this.#onIdleConnection);
	}

	/** Records a response. A server error is no progress, because another address may do better. */
	recordResponse(status: number): void {
		if (status >= 500 || this.#lanes.isEmpty()) return;

		this.#lastResponse = this.#clock.now();
		this.#firstResponseOfTurn ??= this.#lastResponse;
		this.#scheduleEndOfTurn();
	}

	/** See {@link Ticket.lastProgress}. */
	readonly #lastProgress = (): number => {
		if (this.#isInFirstTurn) return this.#clock.now();

		const silentSince = Math.max(this.#lastResponse, this.#firstTurnEnded);
		const partialProgress = Math.min(this.#lastHandshake, silentSince + MAX_PARTIAL_PROGRESS);
		return Math.max(silentSince, partialProgress);
	};

	readonly #onIdleConnection = (): void => {
		if (this.#lanes.isEmpty()) return;
		this.#scheduleEndOfTurn();

		// This waits until all promises have settled. The caller that got the response can then still
		// use the connection: for the release after a short piece of work, or for its next long poll.
		queueMicrotask(() => process.nextTick(() => this.#startRequests(() => false)));
	};

	#scheduleEndOfTurn(): void {
		if (this.#isEndOfTurnScheduled || this.#lanes.isEmpty()) return;

		this.#isEndOfTurnScheduled = true;
		void nextTurn().then(() => this.#endTurn());
	}

	/** Opens connections for the requests that have not got an idle one in this turn. */
	#endTurn(): void {
		const now = this.#clock.now();
		const isBusy = this.#timeSpentOnResponses() > (now - this.#turnBegan) * BUSY_SHARE;

		if (this.#isInFirstTurn) this.#firstTurnEnded = now;
		this.#isInFirstTurn = false;
		this.#isEndOfTurnScheduled = false;
		this.#turnBegan = now;
		this.#firstResponseOfTurn = undefined;

		this.#startRequests((lane) => this.#hasRoomForHandshake() && (!isBusy || lane === "renewal"));
		// If room is left, no event may follow, so look again after the next turn.
		if (this.#hasRoomForHandshake()) this.#scheduleEndOfTurn();
	}

	/** Node handles a turn's responses in a row, so this includes the work that they resume. */
	#timeSpentOnResponses(): number {
		const first = this.#firstResponseOfTurn;
		return first === undefined ? 0 : this.#lastResponse - first;
	}

	/** Starts requests in their order, until one has no idle connection and may not open one. */
	#startRequests(mayConnect: (lane: Lane) => boolean): void {
		for (;;) {
			const lane = this.#lanes.nextLane();
			if (!lane) return;
			if (!this.#hasIdleConnection() && !mayConnect(lane)) return;

			const request = this.#lanes.takeOldest(lane);
			request?.context.runInAsyncScope(request.start);
		}
	}
}
