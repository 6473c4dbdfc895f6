import { invalid } from "../values/errors.js";
import type { Fields } from "../values/fields.js";
import { quote, shown } from "../values/values.js";

const MAX_USED = 1_000_000_000;

/** The actual usage of a lease's rate limits, which is reported with its release. */
export class Usage {
	readonly #locks: ReadonlyMap<string, Fields>;
	readonly #amounts = new Map<string, number>();

	/** `locks` has the grant's fields for each lock. */
	constructor(locks: ReadonlyMap<string, Fields>) {
		this.#locks = locks;
	}

	/** Records the usage of one lock, replacing an earlier report. Throws if it is invalid. */
	report(amount: number, name = this.#defaultLock()): void {
		const lock = this.#locks.get(name);
		if (!lock) {
			throw invalid(
				"invalid_name",
				`Cannot report usage of ${quote(name)}: the locks of this lease are ${this.#names()}.`,
			);
		}
		if (!lock.has("per")) {
			throw invalid(
				"invalid_field",
				`Cannot report usage of ${quote(name)}: it is not a rate limit.`,
			);
		}
		if (!Number.isSafeInteger(amount) || amount < 0 || amount > MAX_USED) {
			throw invalid(
				"invalid_field",
				`The usage of ${quote(name)} must be an integer from 0 to ${MAX_USED}, ` +
					`got ${shown(amount)}.`,
			);
		}

		this.#amounts.set(name, amount);
	}

	/** Returns the path of a release that carries the reports, or `undefined` if there are none. */
	releasePath(): string | undefined {
		const [first, ...others] = [...this.#amounts].map(([name, amount]) => ({
			name: encodeURIComponent(name),
			amount,
		}));
		if (!first) return undefined;

		// `used` is for the lock in the path, and `usage` for each further lock.
		const further = others.map(({ name, amount }) => `&usage=${amount}:${name}`).join("");
		return `/v1/locks/${first.name}?used=${first.amount}${further}`;
	}

	/** Returns the only lock that a report without a name can refer to. */
	#defaultLock(): string {
		let candidates = [...this.#locks];
		if (candidates.length > 1) {
			const rateLimits = candidates.filter(([, lock]) => lock.has("per"));
			const weighted = rateLimits.filter(([, lock]) => lock.number("take") > 1);
			candidates = weighted.length > 0 ? weighted : rateLimits;
		}

		const [only, another] = candidates;
		if (only && !another) return only[0];
		throw invalid(
			"invalid_field",
			`Pass the name of the rate limit to used(): the locks of this lease are ${this.#names()}.`,
		);
	}

	#names(): string {
		return [...this.#locks.keys()].map(quote).join(", ");
	}
}
