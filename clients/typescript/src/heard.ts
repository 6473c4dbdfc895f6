// Keeps a function that has stopped early from completing its task.
//
// A function that is told to stop often returns normally, although it is half done. For example, it
// loops `while (!signal.aborted)`, and leaves after 9 of 100 items. But a function that cannot have
// heard the request has finished its work, and a retry would repeat it. So the client records what
// the function looks at.
import { checkOnRead } from "./signals.js";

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
	 * Records each use of a new signal that is the second argument of `work`. As with
	 * {@link checkOnRead}, a read calls `check` first.
	 */
	watchArgument(work: { readonly length: number }, signal: AbortSignal, check: () => void): void {
		checkOnRead(signal, () => {
			this.addSignal(signal);
			check();
		});

		const value = (...listener: Parameters<AbortSignal["addEventListener"]>) => {
			this.addSignal(signal);
			AbortSignal.prototype.addEventListener.apply(signal, listener);
		};
		Object.defineProperty(signal, "addEventListener", { value, configurable: true, writable: true });

		// `AbortSignal.any` and a browser's `fetch` use a signal without a trace.
		const declaresSignal = work.length >= 2;
		if (declaresSignal) this.addSignal(signal);
	}

	/** Throws the request to stop that the function has heard, if any. */
	throwIfToldToStop(): void {
		if (this.#end) throw this.#end;
		for (const signal of this.#signals) signal.throwIfAborted();
	}
}
