/** Returns a signal that aborts when either input does. Call `dispose` when it is not needed. */
export function either(
	first: AbortSignal | undefined,
	second: AbortSignal,
): { signal: AbortSignal; dispose: () => void } {
	if (!first) return { signal: second, dispose: () => undefined };

	const controller = new AbortController();
	const disposers = [first, second].map((signal) =>
		onAbort(signal, () => controller.abort(signal.reason)),
	);

	return {
		signal: controller.signal,
		dispose: () => {
			for (const dispose of disposers) dispose();
		},
	};
}

const checked = new WeakSet<AbortSignal>();

/**
 * Makes every read of the signal's state call `check` first, which may abort it.
 *
 * After the event loop has been blocked, the application's overdue timers run before the one that
 * would abort the signal. Their code must not see a lease that has expired as valid.
 */
export function checkOnRead(signal: AbortSignal, check: () => unknown): AbortSignal {
	if (checked.has(signal)) return signal;
	checked.add(signal);

	for (const name of ["aborted", "reason", "throwIfAborted"]) {
		const get = (): unknown => {
			check();
			return Reflect.get(AbortSignal.prototype, name, signal);
		};
		Object.defineProperty(signal, name, { get, configurable: true });
	}
	return signal;
}

/** The client's listener for one signal. It is attached only while it has callbacks. */
interface Listener {
	readonly callbacks: Set<() => void>;
	readonly notifyAll: () => void;
}

const listeners = new WeakMap<AbortSignal, Listener>();

/**
 * Calls `callback` when the signal aborts, or immediately if it already has. Returns an undo
 * function.
 *
 * Each signal gets only one real listener. Node warns of a leak above ten listeners, and any number
 * of calls may share one signal.
 */
export function onAbort(signal: AbortSignal, callback: () => void): () => void {
	if (signal.aborted) {
		callback();
		return () => undefined;
	}

	const { callbacks, notifyAll } = listeners.get(signal) ?? newListener(signal);
	if (callbacks.size === 0) signal.addEventListener("abort", notifyAll, { once: true });
	callbacks.add(callback);

	return () => {
		callbacks.delete(callback);
		// A signal from AbortSignal.any is not garbage collected while it has a listener.
		if (callbacks.size === 0) signal.removeEventListener("abort", notifyAll);
	};
}

function newListener(signal: AbortSignal): Listener {
	const callbacks = new Set<() => void>();
	const notifyAll = () => {
		for (const callback of callbacks) callback();
	};

	const listener = { callbacks, notifyAll };
	listeners.set(signal, listener);
	return listener;
}
