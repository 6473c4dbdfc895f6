// Tests which requests may go to a host name's previous address while its lookup is slow.
import assert from "node:assert/strict";
import dns from "node:dns";
import { EventEmitter, once } from "node:events";
import * as http from "node:http";
import type { AddressInfo, Socket } from "node:net";
import { describe, it, type TestContext } from "node:test";

import { Client } from "../src/node.js";
import { nextTurn } from "../src/node/event-loop.js";
import { nodePlatform } from "../src/node/transport/platform.js";

/** A server under the name "localhost", and a resolver whose responses the test can hold back. */
class Network {
	/** The method and connection of each request that the server has received. */
	readonly received: { readonly method: string | undefined; readonly socket: Socket }[] = [];
	/** Whether the server rejects releases, as one does that has not granted their lease. */
	isAnotherServer = false;
	url = "";
	#isSlow = false;
	readonly #resolver = new EventEmitter();
	readonly #server = http.createServer((request, response) => void this.#serve(request, response));

	async newClient(t: TestContext): Promise<Client> {
		await once(this.#server.listen(0, "127.0.0.1"), "listening");
		t.mock.method(dns, "lookup", (_name: string, _options: unknown, done: (...result: unknown[]) => void) => {
			const respond = () => done(null, [{ address: "127.0.0.1", family: 4 }]);
			if (this.#isSlow) this.#resolver.once("respond", respond).emit("asked");
			else setImmediate(respond);
		});

		this.url = `http://localhost:${(this.#server.address() as AddressInfo).port}`;
		const client = new Client(this.url, { tryTimeout: "1h" });
		t.after(async () => {
			this.finishLookups();
			await client.close();
			this.#server.close().closeAllConnections();
		});
		return client;
	}

	/** Holds all further lookups back, and resolves when one has started. */
	async holdLookups(): Promise<void> {
		this.#isSlow = true;
		await once(this.#resolver, "asked");
	}

	finishLookups(): void {
		this.#isSlow = false;
		this.#resolver.emit("respond");
	}

	async #serve(request: http.IncomingMessage, response: http.ServerResponse): Promise<void> {
		const { method, socket } = request;
		this.received.push({ method, socket });
		let text = "";
		for await (const chunk of request) text += String(chunk);

		if (method === "POST" && !request.url?.endsWith("/handover")) {
			// The next request needs a new connection, and so a lookup.
			const { key } = JSON.parse(text) as { key: string };
			response.writeHead(200, { Connection: "close" }).end(JSON.stringify({ key, token: 1, ttl: 3600, expires_in: 3600 }));
		} else if (this.isAnotherServer) {
			response.writeHead(404).end(JSON.stringify({ code: "not_held" }));
		} else {
			response.end(JSON.stringify({ released: true }));
		}
	}
}

describe("a name's previous address, without TLS", () => {
	it("gets a release, but no acquire", async (t) => {
		const network = new Network();
		const dd = await network.newClient(t);
		const lease = await dd.lock("a");

		// The acquire starts first, so it would also fall back first.
		const asked = network.holdLookups();
		const acquired = dd.lock("b");
		await asked;
		await lease.release();

		assert.deepEqual(network.received.map(({ method }) => method), ["POST", "DELETE"]);
		network.finishLookups();
		await (await acquired).release();
	});

	it("gets a handover", async (t) => {
		const network = new Network();
		const dd = await network.newClient(t);
		const lease = await dd.lock("a");

		await Promise.all([network.holdLookups(), lease.handOver("successor")]);

		assert.equal(lease.held, false);
	});

	for (const [name, isAnotherServer] of [["keeps its connection if it knows the lease", false], ["loses its connection if it rejects the lease", true]] as const) {
		it(name, async (t) => {
			const network = new Network();
			const dd = await network.newClient(t);
			const lease = await dd.lock("a");
			network.isAnotherServer = isAnotherServer;

			await Promise.allSettled([network.holdLookups(), lease.release()]);
			network.finishLookups();
			await dd.lock("b");

			const [, release, acquire] = network.received;
			assert.equal(acquire?.socket === release?.socket, !isAnotherServer);
		});
	}

	// Any server responds to the keeper with status 200.
	for (const findsLease of [true, false]) {
		it(`${findsLease ? "keeps" : "loses"} its connection if the body shows that it ${findsLease ? "knows a" : "knows no"} lease`, async (t) => {
			const network = new Network();
			await (await network.newClient(t)).lock("a");
			const platform = nodePlatform(() => ({}));
			const request = { method: "GET", url: network.url, headers: {}, body: undefined, onSend: () => undefined, needsLease: true, findsLease: () => findsLease };
			const send = async () => (await platform.send(request, new AbortController().signal)).text();

			await Promise.all([network.holdLookups(), send()]);
			await send();

			const [, first, second] = network.received;
			assert.equal(first?.socket === second?.socket, findsLease);
		});
	}
});

it("a background request may take long to connect", async (t) => {
	const network = new Network();
	await network.newClient(t);
	const platform = nodePlatform(() => ({}));
	const request = { method: "DELETE", url: network.url, headers: {}, body: undefined, isBackground: true, onSend: () => undefined };
	t.mock.timers.enable({ apis: ["setTimeout"] });

	const isHeld = network.holdLookups();
	const reply = platform.send(request, new AbortController().signal);
	await isHeld;
	await nextTurn(); // the request gets its socket
	t.mock.timers.tick(10_000);
	await nextTurn();
	network.finishLookups();

	assert.equal((await reply).status, 200);
});
