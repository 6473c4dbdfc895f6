import dns from "node:dns";
import type { LookupFunction } from "node:net";

/** How long a connection waits for a fresh lookup before it uses the previous addresses, in ms. */
const FRESH_TIMEOUT = 50;

interface Host {
	/** The result of the last successful lookup. */
	addresses?: dns.LookupAddress[];
	/** The lookup in flight, which all connections share. */
	pending?: Promise<dns.LookupAddress[]> | undefined;
}

/** The result of a lookup, as another thread can use it. */
export interface Resolved {
	/** The host name, and the options that affect its addresses. */
	readonly key: string;
	readonly addresses: dns.LookupAddress[];
}

const hosts = new Map<string, Host>();
let onResolved: ((resolved: Resolved) => void) | undefined;

function hostOf(key: string): Host {
	const host = hosts.get(key) ?? {};
	hosts.set(key, host);
	return host;
}

/** Passes this thread's earlier and future results to `listener`, which replaces any other. */
export function watchLookups(listener: (resolved: Resolved) => void): void {
	onResolved = listener;
	for (const [key, { addresses }] of hosts) if (addresses) listener({ key, addresses });
}

/** Makes another thread's result the previous addresses of its host. */
export function adoptLookup({ key, addresses }: Resolved): void {
	hostOf(key).addresses = addresses;
}

/** Looks up all addresses of a host, and remembers them. */
function refresh(
	key: string,
	hostname: string,
	options: dns.LookupOptions,
): Promise<dns.LookupAddress[]> {
	return new Promise((resolve, reject) => {
		dns.lookup(hostname, { ...options, all: true }, (error, addresses) => {
			if (error) {
				reject(error);
				return;
			}
			hostOf(key).addresses = addresses;
			resolve(addresses);
			onResolved?.({ key, addresses });
		});
	});
}

/** Resolves a host name, however long that takes. */
export const freshLookup: LookupFunction = (hostname, options, callback) => {
	lookUp(hostname, options, callback, undefined);
};

/**
 * Returns a function that resolves a host name, but falls back to its previous addresses if that
 * takes long. It calls `onFallback` then, because such an address may belong to another server.
 *
 * `dns.lookup` runs in libuv's thread pool, where a renewal that needs a new connection would wait
 * behind all of the application's file system and crypto calls.
 */
export function lookupWithFallback(onFallback: () => void = () => undefined): LookupFunction {
	return (hostname, options, callback) => lookUp(hostname, options, callback, onFallback);
}

function lookUp(
	hostname: string,
	options: dns.LookupOptions,
	callback: Parameters<LookupFunction>[2],
	onFallback: (() => void) | undefined,
): void {
	const key = JSON.stringify([hostname, options.family, options.hints]);
	const host = hostOf(key);

	host.pending ??= refresh(key, hostname, options).finally(() => {
		host.pending = undefined;
	});
	const fresh = host.pending;

	const previous = host.addresses;
	let timer: NodeJS.Timeout | undefined;
	const fallback = new Promise<dns.LookupAddress[]>((resolve) => {
		if (!previous || !onFallback) return;

		timer = setTimeout(() => {
			onFallback();
			resolve(previous);
		}, FRESH_TIMEOUT);
	});

	Promise.race([fresh, fallback])
		.finally(() => clearTimeout(timer))
		.then(
			(addresses) =>
				options.all
					? callback(null, addresses)
					: callback(null, addresses[0]?.address ?? "", addresses[0]?.family),
			(error: unknown) => callback(error as NodeJS.ErrnoException, ""),
		);
}
