// Parses and validates durations, names, keys and server addresses.
import { invalid, type RefusedError } from "./errors.js";

type Unit = "ms" | "s" | "m" | "h" | "d" | "w";

/**
 * A duration with a unit, such as `"30s"`, `"250ms"`, `"1.5h"` or `"2d"`. A bare number is
 * rejected, because it could mean seconds or milliseconds.
 */
export type Duration = `${number}${Unit}` | `${number}h${number}m` | `${number}m${number}s`;

const UNITS: Readonly<Record<string, number>> = {
	ms: 1,
	s: 1_000,
	m: 60_000,
	h: 3_600_000,
	d: 86_400_000,
	w: 604_800_000,
};

/** Parses a duration into milliseconds. `what` names the option in the error. */
export function milliseconds(what: string, duration: Duration): number {
	const text = String(duration).trim();
	const parts = [...text.matchAll(/(\d+(?:\.\d+)?|\.\d+)(ms|[smhdw])/g)];
	if (parts.length === 0 || parts.map((part) => part[0]).join("") !== text) {
		throw invalid(
			"invalid_field",
			`${what} must be a duration with a unit, such as "30s", "250ms" or "2h", ` +
				`got ${JSON.stringify(duration)}.`,
		);
	}

	return parts.reduce((sum, part) => sum + Number(part[1]) * (UNITS[part[2] ?? ""] ?? 0), 0);
}

/** Strips whitespace and a leading byte-order mark. */
export function trimmed(text: string): string {
	const ends = /^[ \t\r\n]+|[ \t\r\n]+$/g;
	return text
		.replace(ends, "")
		.replace(/^\uFEFF/, "")
		.replace(ends, "");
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
	if (typeof name !== "string") {
		throw invalid("invalid_name", `A name must be a string, got ${shown(name)}.`);
	}

	// A UTF-16 code unit takes at most 3 bytes, so a name of up to 170 need not be encoded.
	let why = "";
	if (name === "") {
		why = "it must not be empty";
	} else if (name === "." || name === "..") {
		why = "it has a special meaning in URL paths";
	} else if (name.length > 170 && utf8.encode(name).length > 512) {
		why = "it is longer than 512 bytes";
	} else if (/\p{Cc}/u.test(name)) {
		why = "it contains a control character, such as a line break";
	} else if (/\p{Cs}/u.test(name)) {
		why = "it contains a lone surrogate, which UTF-8 cannot encode";
	} else if (name.startsWith("\uFEFF")) {
		why = "it starts with a byte-order mark; strip that when you read the name from a file";
	}

	if (why) {
		throw invalid("invalid_name", `${quote(name.slice(0, 80))} is not a valid name: ${why}.`);
	}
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
export function makeKey(platform: { fill(bytes: Uint8Array): void }): string {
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
	if (!/^[0-9A-Za-z]{32}$/.test(key)) {
		throw invalid(
			"invalid_field",
			"A lock key or session ID must be 32 letters and digits. Create one with client.newKey().",
		);
	}
}

/** Parses an API key as it is pasted or saved. An empty string means no key. */
export function apiKeyOf(text: string): string {
	const key = unquoted(text);
	if (key.length > 4096) {
		throw invalid("invalid_field", "The API key is longer than 4096 characters.");
	}
	if (!/^[\x21-\x7e]*$/.test(key)) {
		throw invalid(
			"invalid_field",
			"The API key must consist of visible ASCII characters, without spaces or line breaks.",
		);
	}
	return key;
}

/** Parses a comma-separated list of server addresses into base URLs without a trailing slash. */
export function addressesOf(text: string): string[] {
	if (typeof text !== "string") {
		throw invalid(
			"invalid_field",
			`A server address must be a string, got a value of type ${typeof text}.`,
		);
	}
	// The other errors quote an address, so these go first. A secret may contain a comma.
	if (/[@?]/.test(text)) {
		throw invalid(
			"invalid_field",
			"A server address must not contain a user name, a password or a query; " +
				"pass the API key separately.",
		);
	}

	const addresses = unquoted(text).split(",").map(trimmed).filter(Boolean).map(addressOf);
	if (addresses.length === 0) {
		throw invalid(
			"invalid_field",
			"No server address was given; an example is http://127.0.0.1:7333.",
		);
	}
	return addresses;
}

/** Parses one address. A guess at a missing scheme could send the API key unencrypted. */
function addressOf(text: string): string {
	if (/[^\x21-\x7e]/.test(text)) {
		throw notAddress(
			text,
			"only visible ASCII characters are allowed; separate addresses with commas",
		);
	}

	const [, scheme, rest = ""] = /^(https?):\/\/([^]*)$/i.exec(text) ?? [];
	if (scheme === undefined) {
		throw notAddress(text, "it must start with https://, or with http:// for a server without TLS");
	}
	if (/[#\\]/.test(rest)) throw notAddress(text, "it must not contain # or \\");

	// Split NAME:PORT/PATH, where NAME may be an IPv6 address in brackets. Both patterns always
	// match. Without a colon, `port` is any stray text after the closing bracket.
	const [, authority = "", path = ""] = /^([^/]*)([^]*)$/.exec(rest) ?? [];
	const [, name = "", colon, port = ""] = /^(\[[^\]]*\]|[^:]*)(:)?([^]*)$/.exec(authority) ?? [];
	const isValidPort = /^\d{1,5}$/.test(port) && Number(port) >= 1 && Number(port) <= 65535;
	if (colon ? !isValidPort : port !== "") {
		throw notAddress(
			text,
			"the port must be a number from 1 to 65535, and an IPv6 address must be in brackets",
		);
	}

	const host = hostOf(text, name);
	try {
		const url = new URL(`${scheme}://${host}${port && `:${port}`}${path}`);
		return url.href.replace(/\/+$/, "");
	} catch {
		throw notAddress(text, "it is not a valid URL");
	}
}

/** Validates and normalizes the host `name`. `text` is the whole address, for errors. */
function hostOf(text: string, name: string): string {
	if (name.startsWith("[")) {
		if (/^\[[0-9a-f:.]*:[0-9a-f:.]*\]$/i.test(name)) return name;
		throw notAddress(text, "the text in brackets is not an IPv6 address");
	}

	const labels = name.toLowerCase().replace(/\.$/, "").split(".");
	if (name.length > 254 || !labels.every((label) => /^[a-z0-9_][a-z0-9_-]{0,62}$/.test(label))) {
		throw notAddress(text, "the host name is invalid");
	}

	// Resolvers interpret 38663 or 127.1 as addresses, inconsistently. These are typos, so never
	// connect to them.
	const numeric = /^(\d+|0x.*)$/.test(labels.at(-1) ?? "");
	const isOctet = (label: string) => /^(0|[1-9]\d{0,2})$/.test(label) && Number(label) < 256;
	const isIPv4 = labels.length === 4 && labels.every(isOctet);
	if (numeric && !isIPv4) {
		throw notAddress(
			text,
			"a host that ends with a number must be a full IPv4 address; put a colon before a port",
		);
	}

	return labels.join(".") + (name.endsWith(".") ? "." : "");
}

function notAddress(text: string, why: string): RefusedError {
	return invalid(
		"invalid_field",
		`${quote(text.slice(0, 200))} is not a valid server address: ${why}.`,
	);
}

export function lockPath(name: string): string {
	return `/v1/locks/${encodeURIComponent(name)}`;
}

export function taskPath(name: string): string {
	return `/v1/tasks/${encodeURIComponent(name)}`;
}

/** The path contains the secret session ID, so it must not be logged. */
export function sessionPath(id: string): string {
	return `/v1/sessions/${id}`;
}
