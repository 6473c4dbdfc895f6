// Lets the client's own threads trust what the application trusts. Each thread has its own default
// CAs, and gets neither `--use-system-ca` nor the effect of `tls.setDefaultCACertificates`.
import tls from "node:tls";

import type { Secure } from "./tls.js";

/**
 * Returns this thread's default CAs, if a client with these addresses relies on them. It is the same
 * array for as long as they stay the same.
 */
export function defaultCAsFor(
	urls: readonly string[],
	secure: () => Secure,
): readonly string[] | undefined {
	const usesThem = urls.some((url) => url.startsWith("https:")) && !secure().ca;
	return usesThem ? tls.getCACertificates() : undefined;
}

/** Adopts another thread's default CAs in this one. */
export function adoptDefaultCAs(certificates: readonly string[]): void {
	// An equal list is left alone, because it omits the store of --use-openssl-ca.
	if (certificates.join() !== tls.getCACertificates().join()) {
		tls.setDefaultCACertificates(certificates);
	}
}
