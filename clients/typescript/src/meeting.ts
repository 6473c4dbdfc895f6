import type { Core } from "./core.js";
import { RefusedError } from "./errors.js";
import { Members } from "./members.js";
import type { Endpoint } from "./pool.js";

/** How long the first grant may be delayed by servers that do not respond. */
const MEET_FOR = 1_000;

/** Recorded for an older server that does not report a cluster ID. */
const UNNAMED = "-";

/**
 * Checks that a client's servers belong to one cluster.
 *
 * Two independent clusters would both grant the same lock. A client with several addresses
 * therefore asks each server once for its cluster ID, and accepts no grant if the IDs differ. A
 * client with one address skips the check.
 */
export class Meeting {
	readonly #core: Core;
	readonly #ids = new Map<Endpoint, string>();
	#met: Promise<unknown> | undefined;

	constructor(core: Core) {
		this.#core = core;
	}

	/** Starts fetching the cluster IDs. Further calls do nothing. */
	begin(): void {
		if (this.#core.pool.size > 1) this.#met ??= this.#askAll();
	}

	/** Throws if the servers, including `from`, belong to different clusters. */
	async check(from: Endpoint): Promise<void> {
		if (this.#core.pool.size === 1) return;
		this.begin();
		await this.#met;
		if (!this.#ids.has(from)) await this.#ask(from);
		if (!this.#strangers()) return;
		await this.#askAll(); // the cluster may have been recreated
		const strangers = this.#strangers();
		if (!strangers) return;
		const text = `${strangers.join(" and ")} do not belong to one cluster, so that both would grant the same lock.`;
		throw new RefusedError("invalid_field", text);
	}

	#askAll(): Promise<unknown> {
		return Promise.all(this.#core.pool.all().map((e) => this.#ask(e)));
	}

	async #ask(e: Endpoint): Promise<void> {
		const abort = new AbortController();
		const enough = this.#core.platform.after(MEET_FOR, () => abort.abort(), true);
		try {
			const wire = this.#core.wire(e, { method: "GET", path: "/v1/cluster/id", patience: 0 }, () => undefined);
			const { status, text } = await this.#core.platform.send(wire, abort.signal).then(async (reply) => ({ status: reply.status, text: await reply.text() }));
			if (status === 200) this.#ids.set(e, Members.parse(text).text("cluster_id") || UNNAMED);
			else if (status >= 400 && status < 500) this.#ids.set(e, UNNAMED);
		} catch {
			// The server is asked again when it grants something.
		} finally {
			enough.cancel();
		}
	}

	/** Returns two servers with different cluster IDs, if there are any. */
	#strangers(): [string, string] | undefined {
		const named = [...this.#ids].filter(([, id]) => id !== UNNAMED);
		const [first] = named;
		const other = first && named.find(([, id]) => id !== first[1]);
		return other && [first[0].base, other[0].base];
	}
}
