// What surrounds a server in production: certificates, an OIDC issuer and a reverse proxy.
import { execFileSync } from "node:child_process";
import { generateKeyPairSync, sign } from "node:crypto";
import { once } from "node:events";
import { mkdtemp, readFile, rm } from "node:fs/promises";
import http from "node:http";
import https from "node:https";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { addCleanup, program } from "../harness.js";

/**
 * Creates a CA, and a certificate for a name and 127.0.0.1 that suits a server or a client.
 * @param {import("node:test").TestContext} t @param {string} name
 */
export async function createCertificate(t, name) {
	const dir = await mkdtemp(join(tmpdir(), "console-"));
	addCleanup(t, () => rm(dir, { recursive: true }));
	execFileSync(program, ["cluster", "certs", dir, name, "--host", "127.0.0.1"], { stdio: "pipe" });

	const caPath = join(dir, "ca.pem");
	return { caPath, ca: await readFile(caPath), certPath: join(dir, name + ".pem"), keyPath: join(dir, name + "-key.pem") };
}

/**
 * Listens on a free port until the test ends, and returns the address.
 * @param {import("node:test").TestContext} t @param {http.Server} server
 */
async function listen(t, server) {
	await once(server.listen(0, "127.0.0.1"), "listening");
	addCleanup(t, () => server.close().closeAllConnections());
	return "127.0.0.1:" + server.address().port;
}

/** Starts an OIDC issuer. @param {import("node:test").TestContext} t */
export async function startIssuer(t) {
	const { caPath, certPath, keyPath } = await createCertificate(t, "issuer");
	const { publicKey, privateKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });
	const header = { alg: "RS256", kid: "1" };

	const server = https.createServer({ cert: await readFile(certPath), key: await readFile(keyPath) });
	const url = "https://" + (await listen(t, server));
	const documents = {
		"/.well-known/openid-configuration": { issuer: url, jwks_uri: url + "/keys" },
		"/keys": { keys: [{ ...publicKey.export({ format: "jwk" }), ...header }] },
	};
	server.on("request", (request, response) => {
		response.setHeader("Content-Type", "application/json");
		response.end(JSON.stringify(documents[request.url]));
	});

	const encode = (object) => Buffer.from(JSON.stringify(object)).toString("base64url");
	return {
		url,
		caPath,
		/** Returns an OIDC token, which by default is valid for an hour. @param {object} claims */
		sign(claims) {
			const defaults = { iss: url, aud: "doubledutch", exp: Math.floor(Date.now() / 1000) + 3600 };
			const signed = encode(header) + "." + encode({ ...defaults, ...claims });
			return signed + "." + sign("sha256", Buffer.from(signed), privateKey).toString("base64url");
		},
	};
}

/**
 * Starts a reverse proxy that strips a path prefix. It rejects and records all other paths.
 * @param {import("node:test").TestContext} t
 * @param {import("../harness.js").Server} server
 * @param {string} prefix
 */
export async function startProxy(t, server, prefix) {
	const pathsOutsidePrefix = [];
	const proxy = http.createServer((request, response) => {
		const { method, headers, url: path } = request;
		if (!path.startsWith(prefix + "/")) {
			pathsOutsidePrefix.push(path);
			response.writeHead(404).end();
			return;
		}

		const forwarded = http.request(server.url, { method, headers, path: path.slice(prefix.length) });
		forwarded.on("response", (upstream) => upstream.pipe(response.writeHead(upstream.statusCode, upstream.headers)));
		forwarded.on("error", () => response.destroy());
		request.pipe(forwarded);
	});

	return { url: "http://" + (await listen(t, proxy)), pathsOutsidePrefix };
}
