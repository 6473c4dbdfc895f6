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

const hosts = new Map<string, Host>();

/** Looks up all addresses of a host, and remembers them. */
function refresh(
	host: Host,
	hostname: string,
	options: dns.LookupOptions,
): Promise<dns.LookupAddress[]> {
	return new Promise((resolve, reject) => {
		dns.lookup(hostname, { ...options, all: true }, (error, addresses) => {
			if (error) {
				reject(error);
				return;
			}
			host.addresses = addresses;
			resolve(addresses);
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
	const host = hosts.get(key) ?? {};
	hosts.set(key, host);

	host.pending ??= refresh(host, hostname, options).finally(() => {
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
