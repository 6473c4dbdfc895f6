import { RefusedError } from "../values/errors.js";
import { Fields } from "../values/fields.js";
import type { Caller } from "./call.js";
import type { Endpoint } from "./endpoints.js";

/** How long the first grant may be delayed by servers that do not respond. */
const CHECK_TIMEOUT = 1_000;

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
	/** For each cluster ID, the servers that have ever reported it. */
	readonly #members = new Map<string, Set<Endpoint>>();
	/** The servers whose ID counts only for their own grants. They may only have been slow. */
	readonly #forgotten = new Set<Endpoint>();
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
		if (!this.#mismatch(from)) return;

		// The cluster may have been recreated since it reported its ID.
		for (const silent of await this.#fetchAll()) {
			if (silent !== from) this.#forgetIfReplaced(silent);
		}

		const mismatch = this.#mismatch(from);
		if (!mismatch) return;
		const text =
			`${mismatch.join(" and ")} belong to different clusters, ` +
			"which would both grant the same lock. List the nodes of one cluster only.";
		throw new RefusedError("invalid_field", text);
	}

	/** Records the cluster IDs of all servers, and returns the servers that reported none. */
	async #fetchAll(): Promise<Endpoint[]> {
		const servers = this.#caller.pool.all();
		const reported = await Promise.all(servers.map((server) => this.#fetch(server)));
		return servers.filter((_, index) => !reported[index]);
	}

	/** Records the cluster ID of a server, and returns whether it reported one. */
	async #fetch(endpoint: Endpoint): Promise<boolean> {
		const abort = new AbortController();
		const timer = this.#caller.platform.after(CHECK_TIMEOUT, () => abort.abort(), true);
		try {
			const reply = await this.#caller.send(
				endpoint,
				{ method: "GET", path: "/v1/cluster/id" },
				abort.signal,
			);
			const id = Fields.parse(await reply.text())?.text("cluster_id");

			if (reply.status === 200 && id) {
				this.#ids.set(endpoint, id);
				this.#members.set(id, new Set(this.#members.get(id)).add(endpoint));
				this.#forgotten.delete(endpoint);
				return true;
			}
		} catch {
			// The server is asked again when it grants something.
		} finally {
			timer.cancel();
		}
		return false;
	}

	/**
	 * Forgets a silent server's ID, if at least half of the servers that had it now report another.
	 * That happens after a restore. If fewer do, the old cluster may still have a quorum.
	 */
	#forgetIfReplaced(silent: Endpoint): void {
		const oldId = this.#ids.get(silent);
		const members = oldId && this.#members.get(oldId);
		if (!members) return;

		const moved = [...members].filter(
			(member) => !this.#forgotten.has(member) && this.#ids.get(member) !== oldId,
		);
		if (2 * moved.length >= members.size) this.#forgotten.add(silent);
	}

	/** Returns two servers with different cluster IDs, if there are any. */
	#mismatch(grantedBy: Endpoint): [string, string] | undefined {
		const counts = (server: Endpoint) => server === grantedBy || !this.#forgotten.has(server);
		const named = [...this.#ids].filter(([server]) => counts(server));
		const [first] = named;
		const other = first && named.find(([, id]) => id !== first[1]);
		return other && [first[0].base, other[0].base];
	}
}
