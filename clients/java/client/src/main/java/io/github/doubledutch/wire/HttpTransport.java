package io.github.doubledutch.wire;

import io.github.doubledutch.values.Endpoint;
import java.io.IOException;
import java.io.InputStream;
import java.net.InetAddress;
import java.net.ProxySelector;
import java.net.URI;
import java.net.UnknownHostException;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpRequest.BodyPublisher;
import java.net.http.HttpRequest.BodyPublishers;
import java.net.http.HttpResponse;
import java.net.http.HttpResponse.BodyHandler;
import java.net.http.HttpResponse.BodyHandlers;
import java.net.http.HttpTimeoutException;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Flow.Subscriber;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import javax.net.ssl.SSLContext;

/** Sends requests, over connections that are kept. Safe for concurrent use. */
public final class HttpTransport {
	private final HttpClient http;

	/**
	 * @param connectTimeout the seconds that a connection may take
	 * @param sslContext the certificates that count, or null for those of Java
	 */
	public HttpTransport(double connectTimeout, SSLContext sslContext, ProxySelector proxies) {
		HttpClient.Builder builder = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).connectTimeout(duration(connectTimeout)).proxy(proxies);
		http = (sslContext == null ? builder : builder.sslContext(sslContext)).build();
	}

	/** Sends a request, and returns what came of it within so many seconds. An interrupt ends the request. */
	public Reply send(Endpoint to, Request request, double timeout) throws InterruptedException {
		double deadline = SystemClock.now() + timeout;
		boolean retried = false;
		while (true) {
			Body body = new Body(request);
			try {
				if (request.isStream()) {
					HttpResponse<InputStream> response = exchange(to, request, body, BodyHandlers.ofInputStream(), deadline - SystemClock.now());
					boolean isOpen = response.statusCode() == 200;
					String text = isOpen ? "" : new String(response.body().readAllBytes(), StandardCharsets.UTF_8);
					return new Reply.Received(response.statusCode(), retryAfter(response), text, retried, isOpen ? response.body() : null);
				}
				HttpResponse<String> response = exchange(to, request, body, BodyHandlers.ofString(), deadline - SystemClock.now());
				return new Reply.Received(response.statusCode(), retryAfter(response), response.body(), retried, null);
			} catch (IOException e) {
				Reply.Failed failed = NetworkErrors.explain(to, e, body.started);
				// The server may have closed a connection that was kept in this very moment.
				if (retried || !failed.sent() || NetworkErrors.isTimeout(e) || SystemClock.now() >= deadline) return failed;
				retried = true;
			}
		}
	}

	private <T> HttpResponse<T> exchange(Endpoint to, Request request, Body body, BodyHandler<T> handler, double timeout)
			throws IOException, InterruptedException {
		HttpRequest.Builder builder = HttpRequest.newBuilder(uri(to, request.path())).method(request.method(), body);
		if (request.body() != null) builder.header("Content-Type", "application/json");
		request.headers().forEach(builder::header);
		CompletableFuture<HttpResponse<T>> response = http.sendAsync(builder.build(), handler);
		try {
			return response.get((long) (Math.max(timeout, 0) * 1e9), TimeUnit.NANOSECONDS);
		} catch (TimeoutException e) {
			throw new HttpTimeoutException("no answer in time");
		} catch (ExecutionException e) {
			throw e.getCause() instanceof IOException cause ? cause : new IOException(e.getCause());
		} finally {
			response.cancel(true); // if it is not over, this ends it
		}
	}

	/** Returns the URL of a path. Java's URLs take no host with an underscore, as Docker Compose makes them: its address stands for it. */
	private static URI uri(Endpoint to, String path) throws UnknownHostException {
		URI uri = URI.create(to + path);
		if (uri.getHost() != null) return uri;
		String address = InetAddress.getByName(to.host()).getHostAddress();
		return URI.create(new Endpoint(to.secure(), address.contains(":") ? "[" + address + "]" : address, to.port(), to.path()) + path);
	}

	private static double retryAfter(HttpResponse<?> response) {
		String text = response.headers().firstValue("Retry-After").orElse("");
		return text.matches("\\d{1,9}") ? Math.min(Double.parseDouble(text), 60) : 0;
	}

	private static Duration duration(double seconds) {
		return Duration.ofNanos((long) (Math.min(seconds, 1e9) * 1e9));
	}

	/** The body of a request, which notes when it begins to leave. Before that, nothing can have come of the request. */
	private static final class Body implements BodyPublisher {
		private final BodyPublisher content;
		volatile boolean started;

		Body(Request request) {
			content = request.body() == null ? BodyPublishers.noBody() : BodyPublishers.ofString(Json.write(request.body()));
			started = request.body() == null; // nobody is told when a request without a body leaves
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
