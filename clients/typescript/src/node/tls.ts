/** PEM certificates and keys, in the form that `node:tls` accepts. */
export interface TLSOptions {
	/** The CA certificates to trust instead of the system's. */
	readonly ca?: string | readonly string[];
	/** A client certificate for mutual TLS. `key` is its private key. */
	readonly cert?: string;
	readonly key?: string;
}
