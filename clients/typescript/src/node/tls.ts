import { createSecureContext } from "node:tls";

import { invalid } from "../errors.js";
import { readWith, reloaded, textOf } from "./files.js";

/** PEM certificates and keys, in the form that `node:tls` accepts. */
export interface TLSOptions {
	/** The CA certificates to trust instead of the system's. */
	readonly ca?: string | readonly string[];
	/** A client certificate for mutual TLS. `key` is its private key. */
	readonly cert?: string;
	readonly key?: string;
	/** The files with `cert` and `key`. They are reloaded when they change, so they can be renewed. */
	readonly certFile?: string;
	readonly keyFile?: string;
}

/** The TLS settings of a new connection. */
export interface Secure {
	readonly ca?: string | string[];
	readonly cert?: string;
	readonly key?: string;
}

/** Returns a function that gives the current TLS settings. `defaultCA` applies without `ca`. */
export function secureOf(options: TLSOptions, defaultCA?: () => readonly string[]): (reread?: boolean) => Secure {
	const identity = identityOf(options);
	return (reread) => {
		const ca = options.ca ?? defaultCA?.();
		return { ...(ca && { ca: typeof ca === "string" ? ca : [...ca] }), ...identity(reread) };
	};
}

function identityOf({ cert, key, certFile, keyFile }: TLSOptions): (reread?: boolean) => Secure {
	if (certFile === undefined && keyFile === undefined) return () => ({ ...(cert && { cert }), ...(key && { key }) });
	if (certFile === undefined || keyFile === undefined) throw invalid("invalid_field", "Pass both certFile and keyFile.");
	if (cert !== undefined || key !== undefined) throw invalid("invalid_field", "Pass either cert and key, or certFile and keyFile.");
	return reloaded([certFile, keyFile], () => {
		const identity = { cert: readWith(certFile, textOf), key: readWith(keyFile, textOf) };
		try {
			if (!identity.cert || !identity.key) throw new Error("a file is empty");
			createSecureContext(identity); // fails while only one of the two has been replaced
		} catch (error) {
			throw invalid("invalid_field", `${certFile} and ${keyFile} are not a PEM certificate and its private key: ${error instanceof Error ? error.message : String(error)}`);
		}
		return identity;
	});
}
