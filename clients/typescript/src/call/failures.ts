import {
	describeFailure,
	isCertificateRejection,
	isPermanent,
} from "../transport/connection-errors.js";
import { TransportError } from "../transport/platform.js";
import type { Endpoint, Pool } from "./endpoints.js";

/** The latest failure of one call at each endpoint. They say whether a retry can help. */
export class Failures {
	readonly #pool: Pool;
	readonly #errors = new Map<Endpoint, Error>();

	constructor(pool: Pool) {
		this.#pool = pool;
	}

	record(endpoint: Endpoint, why: Error): void {
		this.#errors.set(endpoint, why);
	}

	recordTimeout(endpoint: Endpoint): void {
		this.record(endpoint, describeFailure(endpoint.base, new TransportError("", false, "late")));
	}

	isEmpty(): boolean {
		return this.#errors.size === 0;
	}

	has(endpoint: Endpoint): boolean {
		return this.#errors.has(endpoint);
	}

	hasAll(): boolean {
		return this.#errors.size === this.#pool.size;
	}

	/** Returns whether, at any endpoint, the latest failed attempt may have reached the server. */
	anyReachable(): boolean {
		return [...this.#errors.values()].some(
			(error) => !(error instanceof TransportError && error.unsent),
		);
	}

	/**
	 * Returns whether every endpoint has a permanent error, such as an untrusted certificate. Once
	 * the client has made contact, such errors are retried like any other, except that a rejected
	 * client certificate is retried only with `awaitsRotation`.
	 */
	allPermanent(awaitsRotation: boolean): boolean {
		const errors = this.#pool.all().map((endpoint) => this.#errors.get(endpoint));
		if (this.#pool.hasMadeContact) return !awaitsRotation && errors.every(isCertificateRejection);
		return errors.every((error) => error !== undefined && isPermanent(error));
	}

	/** Combines the errors of all endpoints that were tried. */
	combined(): Error {
		const texts = new Set(
			this.#pool.all().flatMap((endpoint) => this.#errors.get(endpoint)?.message ?? []),
		);
		return new TransportError([...texts].join("; ") || "timed out waiting for a server");
	}
}
