import { BlockList, isIP } from "node:net";

import { invalid } from "../../values/errors.js";

type Environment = Readonly<Record<string, string | undefined>>;

/**
 * Returns the proxy for a server according to `HTTP_PROXY`, `HTTPS_PROXY` and `NO_PROXY`, in upper
 * or lower case. Loopback addresses never use a proxy.
 */
export function proxyFor(server: URL, env: Environment = process.env): URL | undefined {
	if (isLocal(server.hostname)) return undefined;

	const name = server.protocol === "https:" ? "HTTPS_PROXY" : "HTTP_PROXY";
	const text = env[name] || env[name.toLowerCase()];
	if (!text || isExcepted(server, env["NO_PROXY"] || env["no_proxy"] || "")) return undefined;

	try {
		const proxy = new URL(text.includes("://") ? text : `http://${text}`);
		if (/^https?:$/.test(proxy.protocol)) return proxy;
	} catch {
		// reported below
	}
	throw invalid(
		"invalid_field",
		`${name} is not a valid proxy address, such as http://proxy.example:3128.`,
	);
}

function isLocal(host: string): boolean {
	return host === "localhost" || host === "[::1]" || /^127\.\d+\.\d+\.\d+$/.test(host);
}

function isExcepted(server: URL, exceptions: string): boolean {
	const host = server.hostname.replace(/^\[|\]$/g, "").replace(/\.$/, "");
	const port = server.port || (server.protocol === "https:" ? "443" : "80");

	return exceptions
		.toLowerCase()
		.split(/[\s,]+/)
		.filter(Boolean)
		.some((exception) => exception === "*" || matches(host, port, exception));
}

/** Whether an entry of `NO_PROXY` applies: a CIDR range, or a host with an optional port. */
function matches(host: string, port: string, exception: string): boolean {
	const [, network = "", bits] = /^([^/]*)\/(\d+)$/.exec(exception) ?? [];
	if (bits !== undefined) return isInside(host, network, Number(bits));

	// The colons of a bare IPv6 address do not introduce a port.
	const [, pattern = exception, itsPort] = isIP(exception)
		? []
		: (/^\[?([^\]]*?)\]?(?::(\d+))?$/.exec(exception) ?? []);
	if (itsPort !== undefined && itsPort !== port) return false;

	if (isIP(host)) return host === pattern;
	// "example.com" covers that host and its subdomains, and ".example.com" only the subdomains.
	const domain = pattern.replace(/^\*?\./, "");
	return host.endsWith(`.${domain}`) || (host === domain && pattern === domain);
}

function isInside(host: string, network: string, bits: number): boolean {
	const family = isIP(network) === 6 ? "ipv6" : "ipv4";
	if (isIP(host) !== isIP(network) || !isIP(host) || bits > (family === "ipv6" ? 128 : 32)) {
		return false;
	}

	const list = new BlockList();
	list.addSubnet(network, bits, family);
	return list.check(host, family);
}
