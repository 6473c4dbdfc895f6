package io.github.doubledutch.wire;

import io.github.doubledutch.values.Endpoint;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ProxySelector;
import java.net.URI;
import java.net.UnknownHostException;
import java.net.http.HttpClient;
import java.net.http.HttpHeaders;
import java.net.http.HttpRequest;
import java.net.http.HttpRequest.BodyPublisher;
import java.net.http.HttpRequest.BodyPublishers;
import java.net.http.HttpResponse;
import java.net.http.HttpResponse.BodySubscribers;
import java.net.http.HttpTimeoutException;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Flow.Subscriber;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import javax.net.ssl.SSLContext;

/**
 * Sends requests over pooled HTTP/1.1 connections.
 *
 * <p>When a connection fails or times out, all idle connections to that server are discarded. A
 * load balancer that has silently dropped one of them has usually dropped them all, and trying each
 * in turn would outlast a lease. {@link HttpClient} cannot empty its pool, so each server has its
 * own client, which is replaced.
 */
public final class HttpTransport implements Transport {
	private final HttpClient.Builder builder; // guarded by itself
	private final Map<Endpoint, Pool> pools = new ConcurrentHashMap<>();

	private static final class Pool {
		final HttpClient http;
		/** Whether it has received a response. Before that it has no idle connections. */
		volatile boolean isUsed;

		Pool(HttpClient http) {
			this.http = http;
		}
	}

	/**
	 * @param connectTimeout in seconds
	 * @param sslContext the TLS configuration, or null for the JVM's default
	 */
	public HttpTransport(double connectTimeout, SSLContext sslContext, ProxySelector proxies) {
		builder = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).connectTimeout(duration(connectTimeout))
				.proxy(proxies);
		if (sslContext != null) builder.sslContext(sslContext);
	}

	@Override
	public Reply send(Endpoint to, Request request, double timeout) throws InterruptedException {
		Pool pool = pool(to); // the first one is slow to create, which is not the server's fault
		double deadline = Clock.SYSTEM.now() + timeout;
		for (boolean retried = false;; pool = pool(to)) {
			Body body = new Body(request);
			try {
				HttpResponse<Object> response = exchange(pool.http, to, request, body, deadline - Clock.SYSTEM.now());
				pool.isUsed = true;
				return new Reply.Received(response.statusCode(), contentType(response.headers()), retryAfter(response),
						response.body() instanceof String text ? text : "", retried,
						response.body() instanceof LineStream stream ? stream : null);
			} catch (IOException e) {
				Reply.Failed failed = NetworkErrors.explain(to, e, body.started);
				boolean wasDiscarded = pools.get(to) != pool;
				if (pool.isUsed) discard(to, pool);
				// Retry immediately, but only once: the server may just have closed an idle
				// connection, or another thread may have shut the pool down.
				boolean canRetry = (failed.sent() || wasDiscarded) && !NetworkErrors.isTimeout(e);
				if (retried && !failed.sent()) return new Reply.Failed(failed.reason(), true, failed.permanent());
				if (retried || !canRetry || Clock.SYSTEM.now() >= deadline) return failed;
				retried = failed.sent();
			}
		}
	}

	@Override
	public void closeIdleConnections() {
		pools.forEach(this::discard);
	}

	private Pool pool(Endpoint server) {
		return pools.computeIfAbsent(server, key -> {
			synchronized (builder) {
				return new Pool(builder.build());
			}
		});
	}

	/** Stops using a pool. Its requests in flight complete. */
	private void discard(Endpoint server, Pool pool) {
		if (!pools.remove(server, pool)) return;
		try {
			HttpClient.class.getMethod("shutdown").invoke(pool.http);
		} catch (ReflectiveOperationException e) {
			// Before Java 21, only the garbage collector closes an HttpClient.
		}
	}

	private static HttpResponse<Object> exchange(HttpClient http, Endpoint to, Request request, Body body, double timeout)
			throws IOException, InterruptedException {
		HttpRequest.Builder builder = HttpRequest.newBuilder(uri(to, request.path())).method(request.method(), body);
		if (request.body() != null) builder.header("Content-Type", "application/json");
		request.headers().forEach(builder::header);
		CompletableFuture<HttpResponse<Object>> response = http.sendAsync(builder.build(), head -> {
			boolean isStream = request.isStream() && head.statusCode() == 200
					&& contentType(head.headers()).startsWith(Request.EVENT_STREAM);
			if (isStream) return BodySubscribers.mapping(BodySubscribers.ofPublisher(), LineStream::of);
			return BodySubscribers.mapping(BodySubscribers.ofString(StandardCharsets.UTF_8), text -> text);
		});
		try {
			return response.get((long) (Math.max(timeout, 0) * 1e9), TimeUnit.NANOSECONDS);
		} catch (TimeoutException e) {
			throw new HttpTimeoutException("request timed out");
		} catch (ExecutionException e) {
			throw e.getCause() instanceof IOException cause ? cause : new IOException(e.getCause());
		} finally {
			response.cancel(true); // aborts the exchange if it is still in flight
		}
	}

	private static String contentType(HttpHeaders headers) {
		return headers.firstValue("Content-Type").orElse("");
	}

	/**
	 * Returns the URI of a path. {@link URI} rejects host names with underscores, which Docker
	 * Compose generates, so such a host is replaced by its address.
	 */
	private static URI uri(Endpoint to, String path) throws UnknownHostException {
		URI uri = URI.create(to + path);
		if (uri.getHost() != null) return uri;
		String address = InetAddress.getByName(to.host()).getHostAddress();
		return URI.create(new Endpoint(to.secure(), address.contains(":") ? "[" + address + "]" : address, to.port(), to.path())
				+ path);
	}

	private static double retryAfter(HttpResponse<?> response) {
		String text = response.headers().firstValue("Retry-After").orElse("");
		return text.matches("\\d{1,9}") ? Math.min(Double.parseDouble(text), 60) : 0;
	}

	private static Duration duration(double seconds) {
		return Duration.ofNanos((long) (Math.min(seconds, 1e9) * 1e9));
	}

	/** A request body that records when sending starts. Before that, the request has no effect. */
	private static final class Body implements BodyPublisher {
		private final BodyPublisher content;
		volatile boolean started;

		Body(Request request) {
			content = request.body() == null ? BodyPublishers.noBody() : BodyPublishers.ofString(Json.write(request.body()));
			started = request.body() == null; // without a body there is no such signal
		}

		@Override
		public long contentLength() {
			return content.contentLength();
		}

		@Override
		public void subscribe(Subscriber<? super ByteBuffer> subscriber) {
			started = true;
			content.subscribe(subscriber);
		}
	}
}
