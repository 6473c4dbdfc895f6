import type { Caller } from "./call.js";
import { RefusedError } from "./errors.js";
import { Fields } from "./fields.js";
import type { Endpoint } from "./pool.js";

/** How long the first grant may be delayed by servers that do not respond. */
const CHECK_TIMEOUT = 1_000;

/** Recorded for an older server that does not report a cluster ID. */
const NO_ID = "-";

/**
 * Checks that a client's servers belong to one cluster.
 *
 * Two independent clusters would both grant the same lock. A client with several addresses
 * therefore asks each server once for its cluster ID, and accepts no grant if the IDs differ. A
 * client with one address skips the check.
 */
export class ClusterCheck {
	readonly #caller: Caller;
	readonly #ids = new Map<Endpoint, string>();
	#fetched: Promise<unknown> | undefined;

	constructor(caller: Caller) {
		this.#caller = caller;
	}

	/** Starts fetching the cluster IDs. Further calls do nothing. */
	start(): void {
		if (this.#caller.pool.size > 1) this.#fetched ??= this.#fetchAll();
	}

	/** Throws if the servers, including `from`, belong to different clusters. */
	async check(from: Endpoint): Promise<void> {
		if (this.#caller.pool.size === 1) return;
		this.start();
		await this.#fetched;
		if (!this.#ids.has(from)) await this.#fetch(from);
		if (!this.#mismatch()) return;
		await this.#fetchAll(); // the cluster may have been recreated
		const mismatch = this.#mismatch();
		if (!mismatch) return;
		const text = `${mismatch.join(" and ")} belong to different clusters, which would both grant the same lock. List the nodes of one cluster only.`;
		throw new RefusedError("invalid_field", text);
	}

	#fetchAll(): Promise<unknown> {
		return Promise.all(this.#caller.pool.all().map((e) => this.#fetch(e)));
	}

	async #fetch(e: Endpoint): Promise<void> {
		const abort = new AbortController();
		const timer = this.#caller.platform.after(CHECK_TIMEOUT, () => abort.abort(), true);
		try {
			const reply = await this.#caller.send(e, { method: "GET", path: "/v1/cluster/id" }, abort.signal);
			const { status } = reply;
			const id = Fields.parse(await reply.text())?.text("cluster_id");
			if (status === 200 && id) this.#ids.set(e, id);
			else if (status >= 400 && status < 500) this.#ids.set(e, NO_ID);
		} catch {
			// The server is asked again when it grants something.
		} finally {
			timer.cancel();
		}
	}

	/** Returns two servers with different cluster IDs, if there are any. */
	#mismatch(): [string, string] | undefined {
		const named = [...this.#ids].filter(([, id]) => id !== NO_ID);
		const [first] = named;
		const other = first && named.find(([, id]) => id !== first[1]);
		return other && [first[0].base, other[0].base];
	}
}
