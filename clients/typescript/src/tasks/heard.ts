// Keeps a function that has stopped early from completing its task.
//
// A function that is told to stop often returns normally, although it is half done. For example, it
// loops `while (!signal.aborted)`, and leaves after 9 of 100 items. But a function that cannot have
// heard the request has finished its work, and a retry would repeat it. So the client records what
// the function looks at.
import { checkOnRead, onAbort } from "../values/signals.js";

type AnyFunction = (...args: never) => unknown;

/** What one call of a task's function may have heard. */
export class Heard {
	/** The signals that the function has used, and so may obey at any later time. */
	readonly #signals = new Set<AbortSignal>();
	/** Why the claim has ended, if the function has seen that. */
	#end: Error | undefined;

	/** Records that the function has used a signal. */
	addSignal(signal: AbortSignal): void {
		this.#signals.add(signal);
	}

	/** Records that the function learns why its claim has ended, if it has. */
	addEnd(reason: Error | undefined): void {
		this.#end ??= reason;
	}

	/**
	 * Returns the second argument of `work`: a signal that aborts with `source`, and whose uses are
	 * recorded. As with {@link checkOnRead}, a read calls `check` first.
	 */
	signalFor(work: AnyFunction, source: AbortSignal, check: () => void): AbortSignal {
		const controller = new AbortController();
		const { signal } = controller;

		const showsInternalReads = onInternalRead(signal, () => this.addSignal(signal));
		checkOnRead(signal, () => {
			this.addSignal(signal);
			check();
		});

		const value = (...listener: Parameters<AbortSignal["addEventListener"]>) => {
			this.addSignal(signal);
			AbortSignal.prototype.addEventListener.apply(signal, listener);
		};
		Object.defineProperty(signal, "addEventListener", { value, configurable: true, writable: true });

		// In a browser, `AbortSignal.any` and `fetch` use a signal without a trace. So there, a wrapper
		// must be assumed to pass it on to a function that declares it.
		const declaresSignal = work.length >= 2 || (!showsInternalReads && takesAllArguments(work));
		if (declaresSignal) this.addSignal(signal);

		onAbort(source, () => {
			const wasUsed = this.#signals.has(signal);
			controller.abort(source.reason);
			if (!wasUsed) this.#signals.delete(signal); // the abort itself has read it
		});
		return signal;
	}

	/** Throws the request to stop that the function has heard, if any. */
	throwIfToldToStop(): void {
		if (this.#end) throw this.#end;
		for (const signal of this.#signals) signal.throwIfAborted();
	}
}

/**
 * Calls `callback` when the runtime reads the state that it keeps in the signal's symbol properties,
 * and returns whether it has any.
 *
 * That is all that Node's `AbortSignal.any` does with a signal. The function's parameters do not
 * reveal such a use if it is wrapped, as in `(...args) => traced(() => work(...args))`.
 */
function onInternalRead(signal: AbortSignal, callback: () => void): boolean {
	const keys = Object.getOwnPropertySymbols(signal);
	for (const key of keys) {
		let value: unknown = Reflect.get(signal, key);
		const get = () => {
			callback();
			return value;
		};
		Reflect.defineProperty(signal, key, { get, set: (next: unknown) => void (value = next) });
	}
	return keys.length > 0;
}

/** Returns whether a function has a rest parameter or mentions `arguments`, as a wrapper does. */
function takesAllArguments(work: AnyFunction): boolean {
	return /^[^)=]*\.\.\.|\barguments\b/.test(Function.prototype.toString.call(work));
}
