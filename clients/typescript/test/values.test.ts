// Tests the parsing of user input against the shared tables in test/cases.
import assert from "node:assert/strict";
import { createHash, randomFillSync, X509Certificate } from "node:crypto";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, it } from "node:test";

import { credentialsFor } from "../src/node/environment.js";
import { certificatesOf, keyFile, textOf } from "../src/node/files.js";
import { proxyFor } from "../src/node/transport/proxy.js";
import { Client } from "../src/node.js";
import { addressesOf, apiKeyOf, checkKey, checkName, type Duration, makeKey, milliseconds } from "../src/values/values.js";

interface Case {
	readonly input?: string;
	readonly hex?: string;
	readonly file?: string;
	readonly encoding?: string;
	readonly server?: string;
	readonly env?: Record<string, string>;
	readonly want?: unknown;
	readonly refused?: string;
}

interface Table {
	readonly cases: readonly Case[];
	readonly irregular: readonly string[];
	readonly one: string;
	readonly two: string;
	readonly sha256: Record<string, string>;
}

function table(name: string): Table {
	const read = JSON.parse(readFileSync(new URL(`../../../../test/cases/${name}.json`, import.meta.url), "utf8")) as Table;
	assert.ok(read.cases.length >= 10);
	return read;
}

/** Checks the result of `read` for each case. */
function checkCases(cases: readonly Case[], read: (c: Case) => unknown): void {
	for (const c of cases) {
		const about = JSON.stringify(c).slice(0, 300);
		if (c.refused === undefined) assert.deepEqual(read(c), c.want, about);
		else assert.throws(() => read(c), (error: Error) => !/[\r\n]|hunter2/.test(error.message), about);
	}
}

/** Encodes text in the given encoding. */
function encoded(text: string, encoding = "utf-8"): Buffer {
	if (encoding === "utf-16be") return Buffer.from(text, "utf16le").swap16();
	if (encoding === "utf-32le") return Buffer.from(Uint32Array.from(Array.from(text, (character) => character.codePointAt(0) ?? 0)).buffer);
	return Buffer.from(text, ({ "utf-8": "utf8", "utf-16le": "utf16le", "latin-1": "latin1" } as Record<string, BufferEncoding>)[encoding]);
}

describe("values", () => {
	it("addresses", () => {
		const { cases } = table("addresses");
		checkCases(cases, ({ input = "" }) => addressesOf(input));
		for (const { input = "", refused } of cases) if (refused === undefined) assert.deepEqual(addressesOf(addressesOf(input).join()), addressesOf(input));
		assert.throws(() => new Client([]), /No server address/);
	});

	it("API keys", () => {
		checkCases(table("keys").cases, ({ input = "" }) => apiKeyOf(input));
	});

	it("a key file is reloaded", (t) => {
		let now = 0;
		t.mock.method(performance, "now", () => now);
		const file = join(tmpdir(), `key-${process.pid}`);
		writeFileSync(file, "one\r\n");
		const key = keyFile(file);
		const later = () => ((now += 1_000), key());
		writeFileSync(file, "two");
		assert.deepEqual([key(), later()], ["one", "two"]);
		writeFileSync(file, "");
		assert.equal(later(), "two", "half written");
		rmSync(file);
		assert.equal(later(), "two", "briefly missing");
		writeFileSync(file, "three");
		assert.equal(later(), "three");
		rmSync(file);
	});

	it("names", () => {
		// A string cannot contain invalid UTF-8, but it can contain a lone surrogate.
		const cases = table("names").cases.filter(({ hex }) => hex === undefined);
		checkCases([...cases, { input: "a\ud800", refused: "half of a surrogate pair" }], ({ input = "" }) => {
			checkName(input);
			return input;
		});
	});

	it("non-string arguments are rejected", async () => {
		const dd = new Client("http://127.0.0.1:1");
		for (const bad of [undefined, null, 5, ["a"]] as unknown as string[]) {
			const asks = [() => dd.lock(bad), () => dd.lockAll(["a", bad]), () => dd.lockAny([{ name: bad }]), () => dd.once(bad, () => 1), () => dd.get(bad)];
			for (const ask of asks) await assert.rejects(ask, { code: "invalid_name", message: `A name must be a string, got ${Array.isArray(bad) ? '["a"]' : String(bad)}.` });
			assert.throws(() => new Client([bad]), /server address must be a string/);
		}
		for (const bad of [undefined, "a, b"] as unknown as string[][]) await assert.rejects(dd.lockAll(bad), /must be an array/);
		await assert.rejects(dd.lock("a", { slots: "4" as unknown as number }), /got "4"/);
	});

	it("text files", () => {
		checkCases(table("files").cases, ({ file = "", encoding }) => textOf(encoded(file, encoding)));
	});

	it("a path in the environment is unquoted, but not expanded", (t) => {
		const name = `quoted-key-${process.pid}`;
		const file = join(tmpdir(), name);
		writeFileSync(file, "s3cret");
		t.after(() => rmSync(file));
		const read = (path: string) => credentialsFor(undefined, { apiKey: false, ca: false }, { HOME: tmpdir(), DOUBLEDUTCH_API_KEY_FILE: path }).apiKey();

		assert.equal(read(`"${file}"`), "s3cret");
		assert.throws(() => read(`~/${name}`), /~\/quoted-key.*no such file/);
		assert.throws(() => read(`$HOME/${name}`), /\$HOME\/quoted-key.*no such file/);
	});

	it("certificates", () => {
		const { cases, irregular, sha256, ...pems } = table("certificates");
		const forms: Record<string, (pem: string) => string> = {
			"": (pem) => pem,
			":crlf": (pem) => pem.replaceAll("\n", "\r\n"),
			":cr": (pem) => pem.replaceAll("\n", "\r"),
			":bare": (pem) => pem.trimEnd(),
			":indented": (pem) => pem.replace(/^(?=.)/gm, "  "),
			":flat": (pem) => pem.trimEnd().replaceAll("\n", " "),
			":cut": (pem) => pem.slice(0, -100),
		};
		const names = Object.fromEntries(Object.entries(sha256).map(([name, sum]) => [sum, name]));
		const read = ({ file = "", encoding }: Case) => {
			const text = file.replace(/\{(one|two)(:\w+)?\}/g, (_, name: "one" | "two", form = "") => forms[form as string]?.(pems[name]) ?? "");
			return certificatesOf(encoded(text, encoding)).map((pem) => names[createHash("sha256").update(new X509Certificate(pem).raw).digest("hex")]);
		};

		checkCases(cases, read);
		for (const file of irregular) {
			let found;
			try {
				found = read({ file });
			} catch {
				continue;
			}
			assert.deepEqual(found, ["one", "two"], file);
		}
	});

	it("proxies", () => {
		checkCases(table("proxies").cases, ({ server = "", env }) => proxyFor(new URL(server), env)?.origin ?? null);
	});

	it("durations have a unit", () => {
		const read = (text: string) => milliseconds("ttl", text as Duration);
		assert.deepEqual(["30s", "250ms", "1.5h", "1h30m", "2d", "0s"].map(read), [30_000, 250, 5_400_000, 5_400_000, 172_800_000, 0]);
		for (const bad of ["30", "", "s", "-1s", "1x", "1e3s", "NaNs", "1s!", 30 as unknown as string]) assert.throws(() => read(bad), /ttl must be a duration with a unit/);
	});

	it("lock keys have 32 characters and use the whole alphabet", () => {
		const fill = (bytes: Uint8Array) => void randomFillSync(bytes);
		const keys = Array.from({ length: 500 }, () => makeKey({ fill }));
		for (const key of keys) checkKey(key);
		assert.equal(new Set(keys.join("")).size, 62);
		assert.throws(() => checkKey("short"));
	});
});
