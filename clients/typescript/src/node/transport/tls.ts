import { createSecureContext } from "node:tls";

import { invalid } from "../../values/errors.js";
import { readWith, reloaded, textOf } from "../files.js";

/** PEM certificates and keys, in the form that `node:tls` accepts. */
export interface TLSOptions {
	/** The CA certificates to trust instead of Node's own. */
	readonly ca?: string | readonly string[];
	/** A client certificate for mutual TLS. */
	readonly cert?: string;
	/** The private key of `cert`. */
	readonly key?: string;
	/** A file to use instead of `cert`. It is reloaded when it changes, so it can be renewed. */
	readonly certFile?: string;
	/** The file with the private key of `certFile`. It is reloaded too. */
	readonly keyFile?: string;
}

/** The TLS settings of a new connection. */
export interface Secure {
	readonly ca?: string | string[];
	/** Trusts an issuing CA without its root. */
	readonly allowPartialTrustChain?: boolean;
	readonly cert?: string;
	readonly key?: string;
}

/** Returns a function that gives the current TLS settings. `defaultCA` applies without `ca`. */
export function secureOf(
	options: TLSOptions,
	defaultCA?: () => readonly string[],
	identity = identityOf(options),
): (reread?: boolean) => Secure {
	return (reread) => {
		const ca = options.ca ?? defaultCA?.();
		return {
			...(ca && { ca: typeof ca === "string" ? ca : [...ca], allowPartialTrustChain: true }),
			...identity(reread),
		};
	};
}

/** Overrides the TLS server name if the host name has a final dot, which RFC 6066 forbids there. */
export function serverNameOf({ hostname }: URL): { servername: string } | undefined {
	return hostname.endsWith(".") ? { servername: hostname.slice(0, -1) } : undefined;
}

function identityOf({ cert, key, certFile, keyFile }: TLSOptions): (reread?: boolean) => Secure {
	if (certFile === undefined && keyFile === undefined) {
		return () => ({ ...(cert && { cert }), ...(key && { key }) });
	}

	if (certFile === undefined || keyFile === undefined) {
		throw invalid("invalid_field", "Pass both certFile and keyFile.");
	}
	if (cert !== undefined || key !== undefined) {
		throw invalid("invalid_field", "Pass either cert and key, or certFile and keyFile.");
	}

	return identityFiles(certFile, keyFile);
}

/** Returns a function that gives the current client certificate and private key in two files. */
export function identityFiles(
	certFile: string,
	keyFile: string,
	initial?: Secure,
): (reread?: boolean) => Secure {
	const load = (): Secure => {
		const identity = { cert: readWith(certFile, textOf), key: readWith(keyFile, textOf) };
		try {
			if (!identity.cert || !identity.key) throw new Error("a file is empty");
			createSecureContext(identity); // fails while only one of the two has been replaced
		} catch (error) {
			const why = error instanceof Error ? error.message : String(error);
			throw invalid(
				"invalid_field",
				`${certFile} and ${keyFile} are not a PEM certificate and its private key: ${why}`,
			);
		}
		return identity;
	};
	return reloaded([certFile, keyFile], load, initial);
}
