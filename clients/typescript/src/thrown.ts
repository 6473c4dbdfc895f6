// Turns what an application's function has thrown into text. JavaScript can throw any value, and
// `String` gives "[object Object]" for most objects, and throws for some.

/** How many errors one description covers, including the thrown one. */
const MAX_ERRORS = 10;
/** How many characters of an object's JSON a description has. */
const MAX_JSON = 2_000;

const UNPRINTABLE = "a value that cannot be converted to text";

/**
 * Returns the message that the server stores for a failed attempt. Other users can read it, so it
 * has no other fields of the error. It never throws.
 */
export function summaryOf(thrown: unknown): string {
	try {
		const message = fieldOf(thrown, "message");
		if (textOf(thrown) === undefined && typeof message === "string") return message;

		// Node's error for a host with several addresses has no message of its own.
		const parts = message ? [] : partsOf(thrown).slice(0, MAX_ERRORS);
		return parts.length > 0 ? `${String(thrown)}: ${parts.join("; ")}` : String(thrown);
	} catch {
		return UNPRINTABLE;
	}
}

/** Returns an error and its causes for a log, each with its stack. It never throws. */
export function detailsOf(thrown: unknown): string {
	try {
		const errors = new Set([thrown]);
		// The loop also visits what it adds, and the set ends a cycle.
		for (const error of errors) {
			for (const cause of causesOf(error)) if (errors.size < MAX_ERRORS) errors.add(cause);
		}

		return [...errors].map(describe).join("\nCaused by: ");
	} catch {
		return summaryOf(thrown);
	}
}

function causesOf(error: unknown): unknown[] {
	const isSuppressedError = fieldOf(error, "name") === "SuppressedError";
	const fields = isSuppressedError ? ["error", "suppressed"] : ["cause"];

	const causes = fields.map((field) => fieldOf(error, field));
	return [...causes, ...partsOf(error)].filter((cause) => cause !== undefined && cause !== null);
}

/** Returns the errors of an `AggregateError`. */
function partsOf(error: unknown): unknown[] {
	const parts = fieldOf(error, "errors");
	return Array.isArray(parts) ? parts : [];
}

/** Describes one error, without its causes. */
function describe(error: unknown): string {
	const stack = fieldOf(error, "stack");
	if (typeof stack !== "string" || !stack) return textOf(error) ?? jsonOf(error);

	// Some browsers and libraries leave the message out of the stack.
	const message = fieldOf(error, "message");
	const lacksMessage = typeof message === "string" && !stack.includes(message);
	return lacksMessage ? `${summaryOf(error)}\n${stack}` : stack;
}

/** Returns a value's own text, or `undefined` for an object that has none. */
function textOf(value: unknown): string | undefined {
	if (typeof value !== "object" || value === null) return String(value);
	if (typeof fieldOf(value, "toString") !== "function") return undefined;

	const text = (value as { toString(): string }).toString();
	return text === "[object Object]" ? undefined : text;
}

function jsonOf(value: unknown): string {
	try {
		return JSON.stringify(value).slice(0, MAX_JSON);
	} catch {
		return summaryOf(value); // it has a cycle or a BigInt
	}
}

/** Reads a field without `instanceof`, which fails for an error from another realm, as in Jest. */
function fieldOf(value: unknown, name: string): unknown {
	return typeof value === "object" && value !== null ? Reflect.get(value, name) : undefined;
}
