package io.github.doubledutch.values;

/**
 * The address of a server.
 *
 * @param secure whether to use HTTPS
 * @param host a host name or an IP address; an IPv6 address is in brackets
 * @param path the prefix before {@code /v1} for a server behind a proxy: empty, or starting with a
 *     slash
 */
public record Endpoint(boolean secure, String host, int port, String path) {
	/** Returns the endpoint with one spelling for the loopback host, for comparisons. */
	public Endpoint canonical() {
		return host.equals("localhost") || host.equals("[::1]")
				? new Endpoint(secure, "127.0.0.1", port, path)
				: this;
	}

	/** Returns the base URL, to which a request's path is appended. */
	@Override
	public String toString() {
		boolean isStandard = port == (secure ? 443 : 80);
		return (secure ? "https://" : "http://") + host + (isStandard ? "" : ":" + port) + path;
	}
}
