import type { Core } from "./core.js";
import { TransportError } from "./platform.js";
import type { Endpoint } from "./pool.js";
import { either } from "./signals.js";

/**
 * Asks all endpoints for /readyz, and makes the pool prefer the first that is ready. Returns false
 * if there is none. The current stream is then as good as any, and continues after the outage.
 */
export async function preferReadyEndpoint(core: Core, signal: AbortSignal): Promise<boolean> {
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
		signal.throwIfAborted();
		return false;
	} finally {
		timer.cancel();
		over.abort();
		both.dispose();
	}
}
