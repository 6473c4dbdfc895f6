import * as https from "node:https";
import { performance } from "node:perf_hooks";
import type { Duplex } from "node:stream";
import * as tls from "node:tls";

import type { ConnectionQueue } from "./connection-queue.js";
import type { Secure } from "./tls.js";

/** A request option that Node passes on to the agent. */
export interface HandshakeOptions {
	/** Tracks the connection, if the agent opens one for the request. */
	readonly connectionQueue?: ConnectionQueue | undefined;
}

/**
 * An HTTPS agent for requests that all have the same TLS settings.
 *
 * Node's own agent parses all CA certificates for each connection, and copies them into the name of
 * a pool for each request. With a bundle of the public roots, a burst of connections would block
 * the event loop for seconds.
 */
export class SecureAgent extends https.Agent {
	readonly #settings: Secure;
	#context: tls.SecureContext | undefined;

	constructor(settings: Secure, options: https.AgentOptions) {
		super(options);
		this.#settings = settings;
	}

	/** Returns whether these settings have the same content as the agent's. */
	hasSettings({ ca, cert, key }: Secure): boolean {
		const own = this.#settings;
		return cert === own.cert && key === own.key && isSameCA(ca, own.ca);
	}

	/** Names a pool of connections. The platform's `closeIdle` relies on the start of the name. */
	override getName({ host, port, servername }: https.RequestOptions = {}): string {
		return `${host ?? ""}:${port ?? ""}:${servername ?? ""}`;
	}

	override createConnection(
		options: tls.ConnectionOptions & HandshakeOptions,
		callback?: (error: Error | null, socket: Duplex) => void,
	): Duplex | null | undefined {
		const began = performance.now();
		const socket = super.createConnection(this.withContext(options), callback);
		if (!socket) return socket;

		const startTime = performance.now() - began;
		const pool = this.getName(options);
		options.connectionQueue?.trackConnection(socket, startTime, () => this.#hasIdleSocket(pool));
		return socket;
	}

	#hasIdleSocket(pool: string): boolean {
		// A destroyed socket stays in its pool until it has closed.
		return this.freeSockets[pool]?.some(({ destroyed }) => !destroyed) ?? false;
	}

	/** Adds the parsed certificates to the options of a new connection. */
	protected withContext(options: tls.ConnectionOptions): tls.ConnectionOptions {
		// Node caches its default CA certificates itself, and the application may change them.
		if (!this.#settings.ca) return options;

		this.#context ??= tls.createSecureContext(options);
		return { ...options, secureContext: this.#context };
	}
}

function isSameCA(first: Secure["ca"], second: Secure["ca"]): boolean {
	if (!Array.isArray(first) || !Array.isArray(second)) return first === second;
	return first.length === second.length && first.every((pem, i) => pem === second[i]);
}
