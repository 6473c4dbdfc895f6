// Rejects a callback that would never be called. Other libraries take the protected work as an
// argument of their lock call. Without a compiler, such a call here would acquire the lock, keep
// it, and never run the work.
import { invalid } from "./errors.js";

/** Throws if a method that takes no callback was given one in any position. */
export function checkNoCallback(method: string, args: IArguments): void {
	if (!Array.prototype.some.call(args, isCallback)) return;

	throw invalid(
		"invalid_field",
		`${method}() takes no function. Do the work after the call, ` +
			"or use client.withLock(name, work, options).",
	);
}

function isCallback(value: unknown): boolean {
	if (typeof value !== "function") return false;

	// Both can serve as options, such as a class with a static `ttl`.
	const isClass = /^class\b/.test(Function.prototype.toString.call(value));
	const hasFields = Object.keys(value).length > 0;
	return !isClass && !hasFields;
}
