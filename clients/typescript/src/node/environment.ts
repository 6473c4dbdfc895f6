import { addressesOf, apiKeyOf } from "../values.js";
import { certificatesOf, keyFile, readWith } from "./files.js";

/** The API key and CA certificates from the environment. */
export interface Secrets {
	readonly apiKey: () => string;
	readonly ca: readonly string[] | undefined;
}

const NONE: Secrets = { apiKey: () => "", ca: undefined };

/**
 * Returns the credentials from the environment that apply to `servers`.
 *
 * They apply only to the servers in DOUBLEDUTCH_SERVER. If that is unset, or was set by
 * `doubledutch run`, they apply to any server, and invalid values are ignored because the server
 * may need no credentials. `given` says which credentials the application passed itself.
 */
export function secretsFor(servers: string | readonly string[] | undefined, given: { apiKey: boolean; ca: boolean }, env = process.env): Secrets {
	const meant = env["DOUBLEDUTCH_SERVER"];
	if (servers === undefined) return secretsIn(env, given, addressesOf(meant || "http://127.0.0.1:7333"));
	const named = [servers].flat().flatMap(addressesOf);
	if (!meant || env["DOUBLEDUTCH_SERVER_FROM_RUN"]) return unless(() => secretsIn(env, given, named));
	const known = unless(() => ({ addresses: addressesOf(meant) }), { addresses: [] }).addresses;
	return named.every((address) => known.includes(address)) ? secretsIn(env, given, named) : NONE;
}

function unless(read: () => Secrets): Secrets;
function unless<T>(read: () => T, otherwise: T): T;
function unless(read: () => unknown, otherwise: unknown = NONE): unknown {
	try {
		return read();
	} catch {
		return otherwise;
	}
}

function secretsIn(env: NodeJS.ProcessEnv, given: { apiKey: boolean; ca: boolean }, servers: readonly string[]): Secrets {
	const file = env["DOUBLEDUTCH_CA_CERT"];
	const isSecure = servers.some((server) => server.startsWith("https:"));
	return {
		apiKey: given.apiKey ? NONE.apiKey : apiKeyFrom(env),
		ca: file && isSecure && !given.ca ? readWith(file, certificatesOf) : undefined,
	};
}

function apiKeyFrom(env: NodeJS.ProcessEnv): () => string {
	const path = env["DOUBLEDUTCH_API_KEY_FILE"];
	if (path && !env["DOUBLEDUTCH_API_KEY"]) return keyFile(path);
	const key = apiKeyOf(env["DOUBLEDUTCH_API_KEY"] ?? "");
	return () => key;
}
