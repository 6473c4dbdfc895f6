import { TransportError } from "../transport/platform.js";
import { either, onAbort } from "../values/signals.js";
import type { Core } from "./core.js";
import type { Endpoint } from "./endpoints.js";

/**
 * How long the result of a search is reused. An outage reaches all streams at once, and each would
 * otherwise open a connection to every endpoint.
 */
const SEARCH_REUSE = 1_000;

interface Search {
	readonly found: Promise<Endpoint | undefined>;
	/** `Infinity` while the search is running. */
	reuseUntil: number;
}

const lastSearches = new WeakMap<Core, Search>();

/**
 * Makes the pool prefer an endpoint that is ready. Returns false if there is none. The current
 * stream is then as good as any, and continues after the outage.
 */
export async function preferReadyEndpoint(core: Core, signal: AbortSignal): Promise<boolean> {
	const search = sharedSearch(core);
	const found = await new Promise<Endpoint | undefined>((resolve) => {
		const dispose = onAbort(signal, () => resolve(undefined));
		void search.found.then(resolve).finally(dispose);
	});

	signal.throwIfAborted();
	if (found) core.pool.ok(found);
	return found !== undefined;
}

/** Returns a running or recent search, or starts one. */
function sharedSearch(core: Core): Search {
	const last = lastSearches.get(core);
	if (last && core.platform.now() < last.reuseUntil) return last;

	const search = { found: findReady(core), reuseUntil: Infinity };
	void search.found.then(() => {
		search.reuseUntil = core.platform.now() + SEARCH_REUSE;
	});
	lastSearches.set(core, search);
	return search;
}

/** Asks all endpoints for /readyz, and returns the first that is ready. Never rejects. */
async function findReady(core: Core): Promise<Endpoint | undefined> {
	const over = new AbortController();
	const timer = core.platform.after(core.tryTimeout, () => over.abort());
	const both = either(core.closing, over.signal);

	const probe = async (to: Endpoint): Promise<Endpoint> => {
		const reply = await core.send(to, { method: "GET", path: "/readyz" }, both.signal);
		if ((await reply.text()).trim() !== "ok") throw new TransportError(`${to.base} is not ready`);
		return to;
	};

	try {
		return await Promise.any(core.pool.all().map(probe));
	} catch {
		return undefined;
	} finally {
		timer.cancel();
		over.abort();
		both.dispose();
	}
}
