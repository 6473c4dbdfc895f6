package io.github.doubledutch.transport;

import io.github.doubledutch.values.Addresses;
import io.github.doubledutch.values.Endpoint;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.Proxy;
import java.net.ProxySelector;
import java.net.URI;
import java.net.UnknownHostException;
import java.nio.charset.StandardCharsets;
import java.util.Base64;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Selects a proxy from HTTP_PROXY, HTTPS_PROXY and NO_PROXY, or else from the JVM's settings. */
public final class Proxies {
	private static final Pattern ADDRESS =
			Pattern.compile("(?s)(?<scheme>\\w+://)?(?:(?<user>.*)@)?(?<host>.*)");
	private static final Pattern ESCAPE = Pattern.compile("%(\\p{XDigit}{2})");

	private final Map<String, String> environment;

	public Proxies(Map<String, String> environment) {
		this.environment = environment;
	}

	/** Returns the address of the HTTP proxy for a server, or null for a direct connection. */
	InetSocketAddress select(URI server) {
		Endpoint proxy = proxyFor(server);
		if (proxy != null) return InetSocketAddress.createUnresolved(proxy.host(), proxy.port());

		ProxySelector ofJvm = ProxySelector.getDefault();
		if (ofJvm == null || !value(variable(server)).isEmpty()) return null;
		Proxy first = ofJvm.select(server).stream().findFirst().orElse(Proxy.NO_PROXY);
		return first.type() == Proxy.Type.HTTP ? (InetSocketAddress) first.address() : null;
	}

	/**
	 * Returns the proxy that the variables name for a server, or null. Loopback is always direct.
	 */
	Endpoint proxyFor(URI server) {
		String address = value(variable(server));
		if (address.isEmpty() || isDirect(server)) return null;

		try {
			Matcher parts = parts(address);
			String scheme = Objects.requireNonNullElse(parts.group("scheme"), "http://");
			String host = parts.group("host").replaceFirst("^:", "127.0.0.1:"); // as in ":3128"
			Endpoint proxy = Addresses.read(scheme + host).get(0);
			if (!proxy.secure()) return proxy;
		} catch (IllegalArgumentException e) {
			throw new IllegalArgumentException(variable(server)
					+ " is not a valid proxy address; to bypass the proxy, add the server to NO_PROXY", e);
		}
		throw new IllegalArgumentException(
				variable(server) + ": the Java client supports only http:// proxies");
	}

	/**
	 * Returns the Proxy-Authorization header for a server, or null if it has no proxy with a user
	 * name.
	 */
	String authorization(URI server) {
		String address = value(variable(server));
		String user = address.contains("@") ? parts(address).group("user") : "";
		if (user.isEmpty() || isDirect(server)) return null;

		String login = user.contains(":") ? user : user + ":";
		// In ISO 8859-1, each character is one byte, as each percent escape is.
		String bytes = new String(login.getBytes(StandardCharsets.UTF_8), StandardCharsets.ISO_8859_1);
		String decoded = ESCAPE.matcher(bytes).replaceAll(hex ->
				Matcher.quoteReplacement(Character.toString(Integer.parseInt(hex.group(1), 16))));
		return "Basic "
				+ Base64.getEncoder().encodeToString(decoded.getBytes(StandardCharsets.ISO_8859_1));
	}

	private static Matcher parts(String address) {
		Matcher parts = ADDRESS.matcher(address);
		if (!parts.matches()) throw new AssertionError("the pattern matches any text");
		return parts;
	}

	private static String variable(URI server) {
		return server.getScheme().equals("https") ? "HTTPS_PROXY" : "HTTP_PROXY";
	}

	private String value(String name) {
		// In a CGI program, any HTTP client can set HTTP_PROXY by sending a Proxy header.
		boolean isHeader = name.equals("HTTP_PROXY") && environment.containsKey("REQUEST_METHOD");
		String value = isHeader ? "" : environment.getOrDefault(name, "");
		if (value.isEmpty()) value = environment.getOrDefault(name.toLowerCase(Locale.ROOT), "");
		return value.strip();
	}

	private boolean isDirect(URI server) {
		String host = server.getHost().replaceFirst("\\.$", "");
		byte[] address = address(host);
		if (host.equals("localhost") || (address != null && isLoopback(address))) return true;

		int schemePort = server.getScheme().equals("https") ? 443 : 80;
		String portSuffix = ":" + (server.getPort() > 0 ? server.getPort() : schemePort);
		for (String part : value("NO_PROXY").toLowerCase(Locale.ROOT).split("[\\s,]+")) {
			// The last group of an IPv6 address can look like a port.
			boolean hasPort = part.endsWith(portSuffix) && address(part) == null;
			String entry = hasPort ? part.substring(0, part.length() - portSuffix.length()) : part;
			if (entry.equals("*")) return true;

			boolean matches =
					address == null ? matchesNoProxy(host, entry) : matchesNoProxy(address, entry);
			if (matches) return true;
		}
		return false;
	}

	/** Returns whether the host is the domain or one of its subdomains. */
	private static boolean matchesNoProxy(String host, String domain) {
		String name = domain.replaceFirst("^\\*?\\.", "");
		return !name.isEmpty() && (host.endsWith("." + name) || host.equals(domain));
	}

	/** Returns whether the address equals the entry or lies in its network, such as 10.0.0.0/8. */
	private static boolean matchesNoProxy(byte[] address, String network) {
		String[] parts = network.split("/", 2);
		byte[] base = address(parts[0]);
		if (base == null || base.length != address.length) return false;
		if (parts.length > 1 && !parts[1].matches("\\d{1,3}")) return false;

		int bits = parts.length > 1 ? Integer.parseInt(parts[1]) : 8 * base.length;
		if (bits > 8 * base.length) return false;

		for (int bit = 0; bit < bits; bit++) {
			int mask = 0x80 >> (bit % 8);
			if ((address[bit / 8] & mask) != (base[bit / 8] & mask)) return false;
		}
		return true;
	}

	private static boolean isLoopback(byte[] address) {
		try {
			return InetAddress.getByAddress(address).isLoopbackAddress();
		} catch (UnknownHostException e) {
			throw new AssertionError(e); // the length is always valid
		}
	}

	/** Parses an IP address without a DNS lookup. Returns null if the text is not an address. */
	private static byte[] address(String text) {
		boolean isLiteral = text.matches("(\\d{1,3}\\.){3}\\d{1,3}")
				|| text.matches("\\[?[0-9a-f:.]*:[0-9a-f:.]*:[0-9a-f:.]*]?");
		try {
			return isLiteral ? InetAddress.getByName(text).getAddress() : null;
		} catch (UnknownHostException e) {
			return null;
		}
	}
}
