/**
 * Typed access to a JSON object. Missing or mistyped fields read as empty values, so that old
 * clients work with new servers.
 */
export class Fields {
	readonly #raw: Readonly<Record<string, unknown>>;

	constructor(raw: unknown) {
		this.#raw =
			typeof raw === "object" && raw !== null && !Array.isArray(raw)
				? (raw as Record<string, unknown>)
				: {};
	}

	/** Parses a response body. Returns `undefined` if it is not a JSON object. */
	static parse(text: string): Fields | undefined {
		try {
			const raw: unknown = JSON.parse(text);
			return typeof raw === "object" && raw !== null && !Array.isArray(raw)
				? new Fields(raw)
				: undefined;
		} catch {
			return undefined;
		}
	}

	/** The parsed JSON, which can be sent to another thread. */
	get raw(): unknown {
		return this.#raw;
	}

	has(name: string): boolean {
		return this.#raw[name] !== undefined && this.#raw[name] !== null;
	}

	text(name: string): string {
		const value = this.#raw[name];
		return typeof value === "string" ? value : "";
	}

	flag(name: string): boolean {
		return this.#raw[name] === true;
	}

	number(name: string): number {
		const value = this.#raw[name];
		return typeof value === "number" ? value : 0;
	}

	numbers(name: string): number[] {
		const value = this.#raw[name];
		return Array.isArray(value) ? value.filter((element) => typeof element === "number") : [];
	}

	/** Reads a duration in seconds and returns it in milliseconds. */
	ms(name: string): number {
		return Math.max(this.number(name), 0) * 1000;
	}

	date(name: string): Date | undefined {
		const date = new Date(this.text(name));
		return Number.isNaN(date.getTime()) ? undefined : date;
	}

	object(name: string): Fields | undefined {
		return this.has(name) ? new Fields(this.#raw[name]) : undefined;
	}

	objects(name: string): Fields[] {
		const value = this.#raw[name];
		return Array.isArray(value) ? value.map((element) => new Fields(element)) : [];
	}
}

/** Returns a check that a response has a field, for use as a request's `accept`. */
export function having(name: string): (fields: Fields) => boolean {
	return (fields) => fields.has(name);
}
