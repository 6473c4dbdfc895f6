import type { Core } from "./core.js";
import { TransportError } from "./platform.js";
import type { Endpoint } from "./pool.js";
import { either, onAbort } from "./signals.js";

/**
 * How long the result of a search is reused. An outage reaches all streams at once, and each would
 * otherwise open a connection to every endpoint.
 */
const SEARCH_REUSE = 1_000;

interface Search {
	readonly found: Promise<boolean>;
	/** `Infinity` while the search is running. */
	reuseUntil: number;
}

const lastSearches = new WeakMap<Core, Search>();

/**
 * Makes the pool prefer an endpoint that is ready. Returns false if there is none. The current
 * stream is then as good as any, and continues after the outage.
 */
export async function preferReadyEndpoint(core: Core, signal: AbortSignal): Promise<boolean> {
	const search = sharedSearch(core, signal);
	const found = await new Promise<boolean>((resolve) => {
		const dispose = onAbort(signal, () => resolve(false));
		void search.found.then(resolve).finally(dispose);
	});

	signal.throwIfAborted();
	return found;
}

/** Returns a running or recent search, or starts one, which finds nothing if `signal` aborts. */
function sharedSearch(core: Core, signal: AbortSignal): Search {
	const last = lastSearches.get(core);
	if (last && core.platform.now() < last.reuseUntil) return last;

	const search = { found: probeAll(core, signal), reuseUntil: Infinity };
	void search.found.then(() => {
		search.reuseUntil = core.platform.now() + SEARCH_REUSE;
	});
	lastSearches.set(core, search);
	return search;
}

/** Asks all endpoints for /readyz, and prefers the first that is ready. Never rejects. */
async function probeAll(core: Core, signal: AbortSignal): Promise<boolean> {
	const over = new AbortController();
	const timer = core.platform.after(core.tryTimeout, () => over.abort());
	const both = either(signal, over.signal);

	const probe = async (to: Endpoint): Promise<Endpoint> => {
		const reply = await core.send(to, { method: "GET", path: "/readyz" }, both.signal);
		if ((await reply.text()).trim() !== "ok") throw new TransportError(`${to.base} is not ready`);
		return to;
	};

	try {
		core.pool.ok(await Promise.any(core.pool.all().map(probe)));
		return true;
	} catch {
		return false;
	} finally {
		timer.cancel();
		over.abort();
		both.dispose();
	}
}
