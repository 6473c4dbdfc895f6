import type { Platform } from "../transport/platform.js";

/** A server of the cluster, or a proxy in front of it. */
export interface Endpoint {
	/** scheme://host[:port][/path], without a trailing slash. */
	readonly base: string;
	/** The number of consecutive failures. */
	failures: number;
	/** The endpoint is not tried before this time. */
	badUntil: number;
	/** Until this time, other endpoints are preferred if they are available soon. */
	avoidUntil: number;
}

/**
 * An endpoint's state within one call. A `busy` endpoint already has an attempt in flight, so
 * others are preferred. A `fresh` one has not been tried, and is tried without backoff.
 */
export type EndpointState = "usual" | "busy" | "fresh";

/** Penalties for busy and recently stalled endpoints: the extra delay accepted to avoid them. */
const BUSY_COST = 1_000;
const AVOID_COST = 2_000;
/** A bonus for fresh endpoints that outweighs every penalty. */
const FRESH_BONUS = 3_600_000;

const MIN_BACKOFF = 50;
const MAX_BACKOFF = 2_000;
/**
 * Caps the delay that a `Retry-After` header asks for, at the length of a long poll. A proxy may
 * ask for a delay that would cost a waiter its position.
 */
const MAX_SERVER_DELAY = 5_000;
/** An unresponsive endpoint is avoided for longer, because each attempt costs a full timeout. */
const MIN_AVOID = 5_000;
const MAX_AVOID = 30_000;

/**
 * Tracks the health of the endpoints. All of a client's requests share it, so that one request's
 * failure spares the others a timeout.
 */
export class Pool {
	readonly #platform: Platform;
	readonly #endpoints: readonly Endpoint[];
	/** The index of the last endpoint that responded. */
	preferred: number;
	/** DoubleDutch has responded at least once, so the configuration is known to work. */
	hasMadeContact = false;

	/** Starts at a random endpoint, to spread clients over the cluster. */
	constructor(platform: Platform, bases: readonly string[]) {
		this.#platform = platform;
		this.#endpoints = bases.map((base) => ({ base, failures: 0, badUntil: 0, avoidUntil: 0 }));
		this.preferred = Math.floor(platform.random() * bases.length);
	}

	get size(): number {
		return this.#endpoints.length;
	}

	/** Returns all endpoints, starting with the preferred one. */
	all(): Endpoint[] {
		return [...this.#endpoints.slice(this.preferred), ...this.#endpoints.slice(0, this.preferred)];
	}

	/** Returns the endpoint to try next, and how long to wait first. */
	pick(stateOf: (endpoint: Endpoint) => EndpointState = () => "usual"): {
		to: Endpoint;
		pause: number;
	} {
		const now = this.#platform.now();
		const choices = this.all().map((to) => {
			const state = stateOf(to);
			const pause = Math.max(to.badUntil - now, 0);
			const cost =
				pause + (now < to.avoidUntil ? AVOID_COST : 0) + (state === "busy" ? BUSY_COST : 0);
			return state === "fresh" ? { to, pause: 0, cost: cost - FRESH_BONUS } : { to, pause, cost };
		});

		return choices.reduce((best, next) => (next.cost < best.cost ? next : best));
	}

	/** Records a definitive response. */
	ok(endpoint: Endpoint): void {
		endpoint.failures = 0;
		endpoint.badUntil = 0;
		endpoint.avoidUntil = 0;

		this.hasMadeContact = true;
		this.preferred = this.#endpoints.indexOf(endpoint);
	}

	/** Records a failure, with the delay from a Retry-After header if there was one. */
	failed(endpoint: Endpoint, retryAfter = 0): void {
		const pause = Math.max(
			backoff(endpoint.failures, MIN_BACKOFF, MAX_BACKOFF),
			Math.min(retryAfter, MAX_SERVER_DELAY),
		);
		endpoint.failures++;
		endpoint.badUntil = Math.max(endpoint.badUntil, this.#platform.now() + this.#jitter(pause));
	}

	/** Records a timeout. */
	stalled(endpoint: Endpoint): void {
		const pause = backoff(endpoint.failures, MIN_AVOID, MAX_AVOID);
		endpoint.failures++;
		endpoint.avoidUntil = Math.max(endpoint.avoidUntil, this.#platform.now() + this.#jitter(pause));
	}

	/** Adds up to 25% jitter, so that clients that failed together do not retry together. */
	#jitter(pause: number): number {
		return pause * (1 + this.#platform.random() / 4);
	}
}

/** Returns an exponential backoff delay. */
export function backoff(failures: number, first: number, max: number): number {
	return Math.min(first * 2 ** Math.min(failures, 30), max);
}
