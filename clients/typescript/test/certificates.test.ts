// Tests how often the Node transport parses CA certificates, and what a change of certificates affects.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { before, describe, it } from "node:test";
import { rootCertificates, TLSSocket } from "node:tls";

import { Client } from "../src/node.js";
import { needsServer, TIMEOUT } from "./server.js";
import { Certificates, startSecureServer } from "./tls.js";

/** A script that prints a line whenever its thread parses CA certificates. */
const PRINT_PARSES = `{
	const tls = require("node:tls"), { createSecureContext } = tls;
	tls.createSecureContext = (options) => {
		if (options?.ca) require("node:fs").writeSync(1, "parsed\\n");
		return createSecureContext(options);
	};
}`;

describe("CA certificates", needsServer, () => {
	let url: string;
	let ca: string;
	let caFile: string;

	before(async () => {
		[{ url }, { ca, caFile }] = await startSecureServer();
	});

	/**
	 * Runs `setUp` in a process that then runs five tasks at once, and exits before it has sent their
	 * reports. Returns its output.
	 */
	function runAndExit(prefix: string, setUp: string): string {
		const script = `${setUp}
			const client = new (require("./dist/cjs/node.js").Client)("${url}");
			const running = [];
			const work = () => new Promise((finish) => {
				if (running.push(finish) < 5) return;
				for (const finish of running) finish();
				process.nextTick(process.exit);
			});
			for (const i of [1, 2, 3, 4, 5]) client.once("${prefix}" + i, work, { ttl: "1h" });`;
		const env = { DOUBLEDUTCH_CA_CERT: caFile };
		return execFileSync(process.execPath, ["--eval", script], { env, encoding: "utf8" });
	}

	it("are parsed once for all connections", () => {
		assert.equal(runAndExit("burst/", PRINT_PARSES), "parsed\n");
	});

	it("are parsed once for all reports at exit", async () => {
		// The exit waits however slow the reports are.
		const setUp = `const threads = require("node:worker_threads"), { Worker } = threads, { wait } = Atomics;
			threads.Worker = function (source, options) { return new Worker(${JSON.stringify(PRINT_PARSES)} + source, options); };
			Atomics.wait = (array, index, value) => wait(array, index, value, ${TIMEOUT});`;

		assert.equal(runAndExit("exit/", setUp), "parsed\n");

		const statuses: string[] = [];
		for await (const task of new Client(url, { ca }).tasks("exit/")) statuses.push(task.status);
		assert.deepEqual(statuses, Array(5).fill("done"));
	});

	it("apply to the next request when they change, and leave an open request alone", async () => {
		const trusted = [ca];
		await using client = new Client(url, { ca: trusted });
		const events = client.watch({ lock: "changed" });
		await events.next();
		await client.get("changed"); // leaves an idle connection

		trusted[0] = rootCertificates[0] ?? "";
		await assert.rejects(client.tryLock("changed"), /certificate/);

		await new Client(url, { ca }).withLock("changed", () => undefined);
		assert.equal((await events.next()).value?.kind, "granted");
	});
});

/** Returns a certificate for the same key, with another serial number and so an invalid signature. */
function withNewSerialNumber(certificate: X509Certificate): X509Certificate {
	const der = Buffer.from(certificate.raw);
	const serialNumber = Buffer.from(certificate.serialNumber, "hex");
	const lastByte = der.indexOf(serialNumber) + serialNumber.length - 1;
	der.writeUInt8(der.readUInt8(lastByte) ^ 1, lastByte);
	return new X509Certificate(der);
}

it("a client certificate that is renewed with the same key reaches the server", needsServer, async (t) => {
	const ofServer = new Certificates().create("127.0.0.1");
	const { certFile, keyFile } = new Certificates().create();

	const seen: string[] = [];
	const options = { cert: readFileSync(ofServer.certFile), key: readFileSync(ofServer.keyFile), requestCert: true, rejectUnauthorized: false };
	const server = createServer(options, (request, response) => {
		assert.ok(request.socket instanceof TLSSocket);
		seen.push(request.socket.getPeerCertificate().serialNumber);
		response.writeHead(200, { "Content-Type": "application/json" }).end('{"held": false}');
	});
	t.after(() => server.close());
	await once(server.listen(0, "127.0.0.1"), "listening");

	await using client = new Client(`https://127.0.0.1:${(server.address() as AddressInfo).port}`, {
		ca: ofServer.ca, // with which the agent keeps the parsed certificates
		certFile,
		keyFile,
		tryTimeout: "60s",
	});
	await client.get("db");

	const original = new X509Certificate(readFileSync(certFile));
	const renewed = withNewSerialNumber(original);
	writeFileSync(certFile, renewed.toString());

	// The client reads the files at most once a second.
	const now = performance.now.bind(performance);
	t.mock.method(performance, "now", () => now() + 1_000);
	await client.get("db");

	assert.deepEqual(seen, [original.serialNumber, renewed.serialNumber]);
});
