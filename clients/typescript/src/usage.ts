import { invalid } from "./errors.js";
import type { Fields } from "./fields.js";
import { quote, shown } from "./values.js";

const MAX_USED = 1_000_000_000;

/** The actual usage of a lease's rate limits, which is reported with its release. */
export class Usage {
	readonly #locks: ReadonlyMap<string, Fields>;
	readonly #isMultiLock: boolean;
	readonly #amounts = new Map<string, number>();

	/** `locks` has the grant's fields for each lock. */
	constructor(locks: ReadonlyMap<string, Fields>, isMultiLock: boolean) {
		this.#locks = locks;
		this.#isMultiLock = isMultiLock;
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
		if (!this.#mayBeRateLimit(lock)) {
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

		// Every server version understands `used`. Only further reports need `usage`.
		const further = others.map(({ name, amount }) => `&usage=${amount}:${name}`).join("");
		return `/v1/locks/${first.name}?used=${first.amount}${further}`;
	}

	/** Returns the only lock that a report without a name can refer to. */
	#defaultLock(): string {
		let candidates = [...this.#locks];
		if (candidates.length > 1) {
			const weighted = candidates.filter(
				([, lock]) => lock.number("take") > 1 && this.#mayBeRateLimit(lock),
			);
			candidates =
				weighted.length > 0 ? weighted : candidates.filter(([, lock]) => lock.has("per"));
		}

		const [only, another] = candidates;
		if (only && !another) return only[0];
		throw invalid(
			"invalid_field",
			`Pass the name of the rate limit to used(): the locks of this lease are ${this.#names()}.`,
		);
	}

	#mayBeRateLimit(lock: Fields): boolean {
		// In a multi-lock grant, older servers omit the settings of a limit that an operator set. Such
		// a limit looks like a mutex, so a report for a mutex among several locks is accepted too.
		return lock.has("per") || (this.#isMultiLock && !lock.has("slots") && !lock.has("permits"));
	}

	#names(): string {
		return [...this.#locks.keys()].map(quote).join(", ");
	}
}
