// Turns what an application's function has thrown into text. JavaScript can throw any value, and
// `String` gives "[object Object]" for most objects, and throws for some.

/** How many errors one description covers, including the thrown one. */
const MAX_ERRORS = 10;
/** How many characters describe one cause, or one object. */
const MAX_LENGTH = 4_000;
/** The fields whose values may be shown. Any other can hold a secret, such as a request's headers. */
const SHOWN_FIELDS = ["name", "code", "status", "message"];

const UNPRINTABLE = "a value that cannot be converted to text";

/**
 * Returns the message that the server stores for a failed attempt. Other users can read it, so it
 * has neither a stack nor the `cause`. It never throws.
 */
export function summaryOf(thrown: unknown): string {
	try {
		const message = fieldOf(thrown, "message");
		const text = textOf(thrown);
		if (message && typeof message === "string") return text ?? message;

		// Node's error for a host with several addresses has no message of its own.
		const parts = partsOf(thrown).map((part) => (stackOf(part) ? String(part) : outlineOf(part)));
		const head = text ?? outlineOf(thrown);
		return parts.length > 0 ? `${head}: ${parts.join("; ")}` : head;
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

		// A cause's own text is not used, because that of a URL, array or buffer is its content.
		const causes = [...errors].slice(1).map((cause) => clip(stackOf(cause) ?? outlineOf(cause)));
		const head = stackOf(thrown) ?? textOf(thrown) ?? outlineOf(thrown);
		return [head, ...causes].join("\nCaused by: ");
	} catch {
		return summaryOf(thrown);
	}
}

/** Returns an error as it is, and any other value as the `cause` of a new one. It never throws. */
export function asError(thrown: unknown): Error {
	const isError = ["name", "message"].every((name) => typeof fieldOf(thrown, name) === "string");
	return isError ? (thrown as Error) : new Error(summaryOf(thrown), { cause: thrown });
}

function causesOf(error: unknown): unknown[] {
	const isSuppressedError = fieldOf(error, "name") === "SuppressedError";
	const fields = isSuppressedError ? ["error", "suppressed"] : ["cause"];

	const causes = fields.map((field) => fieldOf(error, field));
	return [...causes, ...partsOf(error)].filter((cause) => cause !== undefined && cause !== null);
}

/** Returns the first errors of an `AggregateError`. */
function partsOf(error: unknown): unknown[] {
	const parts = fieldOf(error, "errors");
	return Array.isArray(parts) ? parts.slice(0, MAX_ERRORS) : [];
}

/** Returns an error's message and stack, or `undefined` if it has no stack. */
function stackOf(error: unknown): string | undefined {
	const stack = fieldOf(error, "stack");
	if (typeof stack !== "string" || !stack) return undefined;

	// Some browsers and libraries leave the message out of the stack.
	const message = fieldOf(error, "message");
	const lacksMessage = typeof message === "string" && !stack.includes(message);
	return lacksMessage ? `${textOf(error) ?? message}\n${stack}` : stack;
}

/** Returns a value's own text, or `undefined` for an object that has none. */
function textOf(value: unknown): string | undefined {
	if (typeof value !== "object" || value === null) return String(value);
	if (typeof fieldOf(value, "toString") !== "function") return undefined;

	const text = (value as { toString(): string }).toString();
	return text === "[object Object]" ? undefined : text;
}

/** Describes an object by its {@link SHOWN_FIELDS} or, if it has none, by the names of its keys. */
function outlineOf(value: unknown): string {
	if (typeof value !== "object" || value === null) return String(value);

	const shown = SHOWN_FIELDS.map((name) => [name, fieldOf(value, name)] as const).filter(
		([, field]) => typeof field === "number" || (typeof field === "string" && field !== ""),
	);
	if (shown.length > 0) return clip(JSON.stringify(Object.fromEntries(shown)));

	return clip(`an object with the keys [${Object.keys(value).join(", ")}]`);
}

function clip(text: string): string {
	return text.length > MAX_LENGTH ? `${text.slice(0, MAX_LENGTH)}…` : text;
}

/** Reads a field without `instanceof`, which fails for an error from another realm, as in Jest. */
function fieldOf(value: unknown, name: string): unknown {
	try {
		return typeof value === "object" && value !== null ? Reflect.get(value, name) : undefined;
	} catch {
		return undefined; // its getter has thrown
	}
}
