import { invalid, type RefusedError } from "./errors.js";
import type { Platform } from "./platform.js";

type Unit = "ms" | "s" | "m" | "h" | "d" | "w";

/**
 * A duration with a unit, such as `"30s"`, `"250ms"`, `"1.5h"` or `"2d"`. A bare number is
 * rejected, because it could mean seconds or milliseconds.
 */
export type Duration = `${number}${Unit}` | `${number}h${number}m` | `${number}m${number}s`;

const UNITS: Readonly<Record<string, number>> = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000, w: 604_800_000 };

/** Parses a duration into milliseconds. `what` names the option in the error. */
export function milliseconds(what: string, duration: Duration): number {
	const text = String(duration).trim();
	const parts = [...text.matchAll(/(\d+(?:\.\d+)?|\.\d+)(ms|[smhdw])/g)];
	if (parts.length === 0 || parts.map((part) => part[0]).join("") !== text) {
		throw invalid("invalid_field", `${what} is a time with its unit, such as "30s", "250ms" or "2h", and not ${JSON.stringify(duration)}.`);
	}
	return parts.reduce((sum, part) => sum + Number(part[1]) * (UNITS[part[2] ?? ""] ?? 0), 0);
}

/** Strips whitespace and a leading byte-order mark. */
export function trimmed(text: string): string {
	const ends = /^[ \t\r\n]+|[ \t\r\n]+$/g;
	return text.replace(ends, "").replace(/^\uFEFF/, "").replace(ends, "");
}

/** Like `trimmed`, and also removes one pair of enclosing quotes, as found in .env files. */
export function unquoted(text: string): string {
	const inner = trimmed(text);
	const quoted = /^(["'])([^]*)\1$/.exec(inner);
	return quoted ? trimmed(quoted[2] ?? "") : inner;
}

const utf8 = new TextEncoder();

/** Validates a lock or task name. Names are never trimmed or case-folded. */
export function checkName(name: unknown): asserts name is string {
	if (typeof name !== "string") throw invalid("invalid_name", `A name is a text, and not ${shown(name)}.`);
	let why = "";
	if (name === "") why = "it must not be empty";
	else if (name === "." || name === "..") why = "in a path it means a directory";
	else if (utf8.encode(name).length > 512) why = "it has more than 512 bytes";
	else if (/\p{Cc}/u.test(name)) why = "it has a control character, such as a line end";
	else if (/\p{Cs}/u.test(name)) why = "it has half of a character, which UTF-8 cannot hold";
	else if (name.startsWith("\uFEFF")) why = "it begins with a byte-order mark, which comes from the file that it was read from";
	if (why) throw invalid("invalid_name", `${quote(name.slice(0, 80))} cannot be a name: ${why}.`);
}

export function quote(name: string): string {
	return JSON.stringify(name);
}

/** Formats a value for an error message, quoting strings so that "35" differs from 35. */
export function shown(value: unknown): string {
	return typeof value === "string" || Array.isArray(value) ? JSON.stringify(value) : String(value);
}

const KEY_LENGTH = 32;
const ALPHABET = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";

/** Returns a lock key: 32 cryptographically random letters and digits. */
export function makeKey(platform: Pick<Platform, "fill">): string {
	const random = new Uint8Array(2 * KEY_LENGTH);
	let key = "";
	while (key.length < KEY_LENGTH) {
		platform.fill(random);
		for (const byte of random) {
			// Discard the highest byte values to avoid modulo bias.
			if (byte < 256 - (256 % ALPHABET.length)) key += ALPHABET.charAt(byte % ALPHABET.length);
		}
	}
	return key.slice(0, KEY_LENGTH);
}

export function checkKey(key: string): void {
	if (!/^[0-9A-Za-z]{32}$/.test(key)) throw invalid("invalid_field", "A key, or the id of a session, has 32 characters of 0-9A-Za-z.");
}

/** Parses an API key as it is pasted or saved. An empty string means no key. */
export function apiKeyOf(text: string): string {
	const key = unquoted(text);
	if (key.length > 4096) throw invalid("invalid_field", "The API key is longer than 4096 characters.");
	if (!/^[\x21-\x7e]*$/.test(key)) {
		throw invalid("invalid_field", "The API key may only have visible ASCII characters, without blanks or line ends.");
	}
	return key;
}

/** Parses a comma-separated list of server addresses into base URLs without a trailing slash. */
export function addressesOf(text: string): string[] {
	if (typeof text !== "string") throw invalid("invalid_field", `The address of a server is a text, and not ${shown(text)}.`);
	const addresses = unquoted(text).split(",").map(trimmed).filter(Boolean).map(addressOf);
	if (addresses.length === 0) throw invalid("invalid_field", "No address of a server is given; write for example http://127.0.0.1:7333.");
	return addresses;
}

/** Parses one address. The default port is 80 or 443 with a scheme, and 7333 without one. */
function addressOf(text: string): string {
	if (/[^\x21-\x7e]/.test(text)) throw notAddress(text, "it may only have visible ASCII characters; put a comma between two addresses");
	const [, scheme, rest = ""] = /^(?:([^/]*):\/\/)?([^]*)$/.exec(text) ?? [];
	const protocol = (scheme ?? "http").toLowerCase();
	if (protocol !== "http" && protocol !== "https") throw notAddress(text, "it must begin with http:// or https://");
	if (/[?#\\]/.test(rest)) throw notAddress(text, "?, # and \\ are no part of it");
	if (rest.includes("@")) throw notAddress("…", "it must not hold a user or password; the API key has a setting of its own");
	const [, authority = "", path = ""] = /^([^/]*)([^]*)$/.exec(rest) ?? [];
	const [, name = "", colon, port = ""] = /^(\[[^\]]*\]|[^:]*)(:)?([^]*)$/.exec(authority) ?? [];
	if (colon ? !/^\d{1,5}$/.test(port) || Number(port) < 1 || Number(port) > 65535 : port !== "") {
		throw notAddress(text, "behind the host stands a colon and the port, a number from 1 to 65535; an IPv6 address stands in brackets");
	}
	const host = hostOf(text, name || (colon ? "127.0.0.1" : ""));
	if (scheme === undefined && /^https?$/.test(host)) throw notAddress(text, `write ${host}:// before the host`);
	const usedPort = port || (scheme === undefined ? "7333" : "");
	try {
		return new URL(`${protocol}://${host}${usedPort && `:${usedPort}`}${path}`).href.replace(/\/+$/, "");
	} catch {
		throw notAddress(text, "it is no URL");
	}
}

function hostOf(text: string, name: string): string {
	if (name.startsWith("[")) {
		if (/^\[[0-9a-f:.]*:[0-9a-f:.]*\]$/i.test(name)) return name;
		throw notAddress(text, "what stands in the brackets is not an IPv6 address");
	}
	const labels = name.toLowerCase().replace(/\.$/, "").split(".");
	if (name.length > 254 || !labels.every((label) => /^[a-z0-9_][a-z0-9_-]{0,62}$/.test(label))) {
		throw notAddress(text, "it has no valid host");
	}
	// Resolvers interpret 38663 or 127.1 as addresses, inconsistently. These are typos, so never
	// connect to them.
	const numeric = /^(\d+|0x.*)$/.test(labels.at(-1) ?? "");
	if (numeric && !(labels.length === 4 && labels.every((label) => /^(0|[1-9]\d{0,2})$/.test(label) && Number(label) < 256))) {
		throw notAddress(text, "a host that ends with a number must be an IPv4 address of four numbers; a port stands behind a colon");
	}
	return labels.join(".") + (name.endsWith(".") ? "." : "");
}

function notAddress(text: string, why: string): RefusedError {
	return invalid("invalid_field", `${quote(text.slice(0, 200))} is not the address of a server: ${why}.`);
}
