/// <reference lib="esnext.disposable" preserve="true" />
import { browserPlatform } from "./browser/platform.js";
import { BaseClient, type ClientOptions } from "./client.js";

export * from "./exports.js";

/** A client for one DoubleDutch server or cluster. Create one and reuse it. */
export class Client extends BaseClient {
	/**
	 * Creates a client without connecting.
	 *
	 * @param servers The server's address. It must have the page's origin, as `location.origin`
	 * does.
	 */
	constructor(servers: string | readonly string[], options: ClientOptions = {}) {
		super(browserPlatform(), servers, options);
	}
}
