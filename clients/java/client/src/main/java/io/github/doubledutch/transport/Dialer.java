package io.github.doubledutch.transport;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.github.doubledutch.values.Endpoint;
import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.SocketTimeoutException;
import java.net.URI;
import java.nio.ByteBuffer;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executor;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import javax.net.ssl.SSLContext;

/** Opens connections, directly or through an HTTP proxy. Safe for concurrent use. */
final class Dialer {
	private static final String USER_AGENT = "User-Agent: doubledutch-java\r\n";

	private final Proxies proxies;
	private final Executor threads;

	/** A proxy has rejected a tunnel with status 407. */
	static final class ProxyLoginException extends IOException {
		private static final long serialVersionUID = 1;
	}

	/** @param threads runs each task at once, in a thread that may block */
	Dialer(Proxies proxies, Executor threads) {
		this.proxies = proxies;
		this.threads = threads;
	}

	/** @param tls ignored for plain HTTP */
	Connection open(Endpoint server, SSLContext tls, NetworkWait wait) throws IOException, InterruptedException {
		URI uri = uri(server, wait);
		InetSocketAddress proxy = proxies.select(uri);
		boolean isDirect = proxy == null;
		InetSocketAddress firstHop = isDirect ? InetSocketAddress.createUnresolved(uri.getHost(), server.port()) : proxy;

		String headers = "Host: " + uri.getRawAuthority() + "\r\n" + USER_AGENT;
		String login = proxies.authorization(uri);
		String proxyHeaders = login == null ? "" : "Proxy-Authorization: " + login + "\r\n";

		InetAddress address = firstHop.isUnresolved() ? resolve(firstHop.getHostString(), wait) : firstHop.getAddress();
		TcpStream tcp = TcpStream.connect(new InetSocketAddress(address, firstHop.getPort()), wait);
		try {
			if (!server.secure()) {
				return isDirect
						? new Connection(tcp, server.path(), headers)
						: new Connection(tcp, uri.toString(), headers + proxyHeaders);
			}

			if (!isDirect) openTunnel(tcp, uri.getHost() + ":" + server.port(), proxyHeaders, wait);
			String bareHost = uri.getHost().replaceAll("^\\[|[\\].]$", ""); // no brackets or final dot
			return new Connection(TlsStream.open(tcp, tls, bareHost, server.port(), wait), server.path(), headers);
		} catch (IOException | InterruptedException | RuntimeException | Error e) {
			tcp.close();
			throw e;
		}
	}

	/**
	 * Returns the URI of a server. {@link URI} rejects host names with underscores, which Docker
	 * Compose generates, and so does TLS. Such a host is replaced by its address.
	 */
	private URI uri(Endpoint server, NetworkWait wait) throws IOException, InterruptedException {
		URI uri = URI.create(server.toString());
		if (uri.getHost() != null) return uri;

		String address = resolve(server.host(), wait).getHostAddress();
		String host = address.contains(":") ? "[" + address + "]" : address;
		return URI.create(new Endpoint(server.secure(), host, server.port(), server.path()).toString());
	}

	private InetAddress resolve(String host, NetworkWait wait) throws IOException, InterruptedException {
		try {
			return InetAddress.ofLiteral(host);
		} catch (IllegalArgumentException e) {
			return lookUp(host, wait);
		}
	}

	/** Uses another thread, because a lookup has no timeout and ignores interrupts. */
	private InetAddress lookUp(String name, NetworkWait wait) throws IOException, InterruptedException {
		FutureTask<InetAddress> lookup = new FutureTask<>(() -> InetAddress.getByName(name));
		threads.execute(lookup);

		return wait.await(() -> {
			try {
				return lookup.get(wait.sliceMillis(), TimeUnit.MILLISECONDS);
			} catch (TimeoutException e) {
				throw new SocketTimeoutException("the lookup timed out");
			} catch (ExecutionException e) {
				throw e.getCause() instanceof IOException cause ? cause : new IOException(e.getCause());
			}
		});
	}

	private static void openTunnel(ByteStream proxy, String target, String proxyHeaders, NetworkWait wait)
			throws IOException, InterruptedException {
		String request = "CONNECT " + target + " HTTP/1.1\r\nHost: " + target + "\r\n" + USER_AGENT + proxyHeaders + "\r\n";
		proxy.write(UTF_8.encode(request), wait);

		int status = new ResponseReader(to -> proxy.read(to, wait), ByteBuffer.allocate(1 << 10)).readHead();
		if (status == 407) throw new ProxyLoginException();
		if (status >= 300) throw new IOException("the proxy has rejected the tunnel with HTTP status " + status);
	}
}
