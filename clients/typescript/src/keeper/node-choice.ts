import type { Endpoint, Pool } from "../call/endpoints.js";

/** How long idle connections stay open. After that, the keeper's node has no advantage. */
const IDLE_TIMEOUT = 45_000;

/**
 * Chooses the node for a keeper's requests, and decides when to leave it.
 *
 * An overloaded node serves renewals on open connections first, and accepts new connections last.
 * The keeper therefore stays at the node that has renewed last, even if the application's requests
 * time out there and move on.
 *
 * For example, two requests overlap at such a node. The first has the keeper's only connection, and
 * gets its response. The second waits for a new connection, and becomes overdue. But the node has
 * renewed something since that one was sent, so its leases go to the same node again, on the
 * connection that works.
 */
export class NodeChoice {
	readonly #pool: Pool;
	#current: Endpoint | undefined;
	#lastUsed = -Infinity;
	/** When each node's last renewal arrived. */
	readonly #renewedAt = new Map<Endpoint, number>();
	/** When the newest request that has renewed something was sent. */
	#newestRenewal = -Infinity;

	constructor(pool: Pool) {
		this.#pool = pool;
	}

	/** Returns the node for a request that is sent now. */
	choose(now: number): Endpoint {
		if (!this.#current || now - this.#lastUsed >= IDLE_TIMEOUT) this.#current = this.#pool.pick().to;
		this.#lastUsed = now;
		return this.#current;
	}

	/**
	 * Records that a request has renewed something. The late response of a slow node does not bring
	 * the keeper back from one that has served a newer request.
	 */
	recordRenewal(node: Endpoint, sent: number, now: number): void {
		this.#renewedAt.set(node, now);
		if (sent < this.#newestRenewal) return;

		this.#newestRenewal = sent;
		this.#current = node;
	}

	/** Returns whether a request that was sent after this time has renewed something. */
	hasRenewalAfter(sent: number): boolean {
		return this.#newestRenewal > sent;
	}

	/**
	 * Moves on from the node of a request that has failed or is overdue, and returns true, unless that
	 * node has renewed something since the request was sent.
	 */
	leave(node: Endpoint, sent: number): boolean {
		if ((this.#renewedAt.get(node) ?? -Infinity) >= sent) return false;

		if (this.#current === node) {
			const all = this.#pool.all();
			this.#current = all[(all.indexOf(node) + 1) % all.length];
		}
		return true;
	}
}
