package io.github.doubledutch.transport;

import io.github.doubledutch.transport.ConnectionQueue.Ticket;
import io.github.doubledutch.values.Endpoint;
import java.io.IOException;
import java.net.SocketTimeoutException;
import java.security.NoSuchAlgorithmException;
import java.util.Collections;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executor;
import java.util.function.Predicate;
import java.util.function.Supplier;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLSession;
import javax.net.ssl.SSLSessionContext;

/**
 * Sends requests over pooled HTTP/1.1 connections, in the caller's thread. See
 * docs/adr/0041-java-has-its-own-http-client.md for why it does not use {@code java.net.http}.
 *
 * <p>When a reused connection fails or times out, all connections to that server are discarded. A
 * load balancer that has silently dropped one of them has usually dropped them all, and trying each
 * in turn would outlast a lease.
 *
 * <p>When a new connection fails, the pool is usually kept. A server at its connection limit closes
 * new connections, so the waiters could not replace the connections that they have. The exception
 * is a timeout while the pool has idle connections: the retry would use an idle connection, which
 * may be dead too.
 *
 * <p>An overloaded server still serves renewals on open connections, but is slow to accept new ones, and
 * lets all other requests time out. The requests in {@link Lane#KEEPER} therefore have a pool of their own:
 *
 * <ul>
 * <li>No other request can occupy its connections, or close them by timing out.
 * <li>If none of them is idle, a request takes over one of the application's before it opens a new one.
 * <li>The keeper itself decides when to drop them, and when to send a lease again.
 * </ul>
 *
 * <p>Over TLS, a burst of requests waits in its pool's {@link ConnectionQueue}.
 */
public final class HttpTransport implements Transport {
	/** For how many seconds a connection may be idle. The server and common load balancers allow 60. */
	public static final double MAX_IDLE = 45;

	private final double connectTimeout;
	private final Supplier<SSLContext> sslContext;
	private final Proxies proxies;
	private final Executor threads;
	private final Scheduler scheduler;
	private final Dialer dialer;
	private final Map<PoolKey, ConnectionPool> pools = new ConcurrentHashMap<>();
	/** A queue outlasts the pools that have its key. */
	private final Map<PoolKey, ConnectionQueue> queues = new ConcurrentHashMap<>();

	/** Selects one of a server's two pools. */
	private record PoolKey(Endpoint server, boolean isKeepers) {
		static PoolKey ordinary(Endpoint server) {
			return new PoolKey(server, false);
		}

		static PoolKey keepers(Endpoint server) {
			return new PoolKey(server, true);
		}
	}

	/**
	 * @param connectTimeout in seconds
	 * @param sslContext supplies the current TLS configuration; null for the JVM's default
	 * @param threads runs each task at once, in a thread that may block
	 */
	public HttpTransport(double connectTimeout, Supplier<SSLContext> sslContext, Proxies proxies,
			Executor threads, Scheduler scheduler) {
		this.connectTimeout = connectTimeout;
		this.sslContext = sslContext;
		this.proxies = proxies;
		this.threads = threads;
		this.scheduler = scheduler;
		dialer = new Dialer(proxies, threads);
	}

	@Override
	public Reply send(Endpoint to, Request request, double timeout) throws InterruptedException {
		return send(to, request, timeout, QueueWait.within(timeout));
	}

	@Override
	public Reply send(Endpoint to, Request request, double timeout, QueueWait queueWait)
			throws InterruptedException {
		PoolKey key = new PoolKey(to, request.lane() == Lane.KEEPER);

		// The timeout starts after this, because the first TLS configuration is slow to create.
		double start = Clock.SYSTEM.now();
		pool(key);
		double setUpTime = to.secure() ? Clock.SYSTEM.now() - start : 0;
		// The keeper fails over without ending its request, which may be the next in the server's backlog.
		queueWait.start(Clock.SYSTEM, setUpTime, timeout, key.isKeepers ? timeout : connectTimeout);

		Lane lane = to.secure() && !key.isKeepers ? request.lane() : Lane.IMMEDIATE;
		for (boolean retried = false;; retried = true) {
			try (Ticket ticket = queue(key).enter(lane, request.isLongPoll())) {
				if (!queueWait.awaitAdmission(ticket)) {
					return NetworkErrors.stillQueued(to, queueWait, retried);
				}
				Optional<Reply> reply = sendAdmitted(key, request, ticket, retried, queueWait);
				if (reply.isPresent()) return reply.get();
			}
		}
	}

	/** Sends one copy of a request. Returns nothing if another copy should follow at once. */
	private Optional<Reply> sendAdmitted(PoolKey key, Request request, Ticket ticket,
			boolean retried, QueueWait queueWait) throws InterruptedException {
		Endpoint to = key.server;
		ConnectionPool pool = pool(key);
		BusyThreads busy = queue(key).busy;
		Exchange exchange = new Exchange(pool, request, ticket, queueWait, busy);

		try {
			Reply.Received response =
					busy.run(() -> exchange.run(takeIdle(key, pool), dialer, to, retried), !request.isLongPoll());
			if (response.status() == 401) dropAfterAuthError(to, pool);
			ticket.recordResponse(response.status(), pool.hasIdle());
			return Optional.of(response);
		} catch (IOException e) {
			Reply.Failed failed = NetworkErrors.explain(to, e, exchange.mayBeSent());
			if (key.isKeepers) return Optional.of(failed);

			boolean isTimeout = e instanceof SocketTimeoutException;
			boolean mayBeDead = exchange.reusedConnection() || (isTimeout && pool.hasIdle());
			if (mayBeDead) discard(key, pool);
			if (!isTimeout) ticket.recordFailure();

			// Retry immediately, but only once: the server may just have closed an idle connection.
			if (retried) return Optional.of(failed.afterUnknownOutcome());
			boolean shouldResend = failed.sent() && !isTimeout && queueWait.remaining() > 0;
			return shouldResend ? Optional.empty() : Optional.of(failed);
		}
	}

	/** Returns an idle connection, or null. One that the keeper takes over returns to the keeper's pool. */
	private Connection takeIdle(PoolKey key, ConnectionPool pool) {
		Connection own = pool.take();
		return own == null && key.isKeepers ? pool(PoolKey.ordinary(key.server)).take() : own;
	}

	/** Returns the queue of a server's ordinary pool. */
	ConnectionQueue queue(Endpoint server) {
		return queue(PoolKey.ordinary(server));
	}

	private ConnectionQueue queue(PoolKey key) {
		return queues.computeIfAbsent(key, absent ->
				new ConnectionQueue(Clock.SYSTEM, threads, Runtime.getRuntime().availableProcessors()));
	}

	@Override
	public Optional<Transport> separate() {
		return Optional.of(new HttpTransport(connectTimeout, sslContext, proxies, threads, scheduler));
	}

	@Override
	public void closeIdleConnections() {
		pools.forEach(this::discard);
	}

	@Override
	public void closeIdleConnections(Endpoint server) {
		discardIf(PoolKey.ordinary(server), pool -> true);
		discardIf(PoolKey.keepers(server), pool -> true);
	}

	@Override
	public void avoidIdleConnections(Endpoint server) {
		discardIf(PoolKey.ordinary(server), ConnectionPool::hasIdle);
	}

	@Override
	public void dropIdleConnections(Endpoint server) {
		pools.forEach((key, pool) -> {
			if (key.server.equals(server)) pool.closeIdle();
		});
	}

	/** Drops the connections, which may carry a client certificate that has since been replaced. */
	private void dropAfterAuthError(Endpoint server, ConnectionPool pool) {
		if (server.secure()) forgetTlsSessions(server, pool);
		closeIdleConnections(server);
	}

	/** Makes the next handshake a full one, because a resumed session keeps its certificate. */
	private static void forgetTlsSessions(Endpoint server, ConnectionPool pool) {
		SSLSessionContext sessions = pool.tls.getClientSessionContext();
		for (byte[] id : Collections.list(sessions.getIds())) {
			SSLSession session = sessions.getSession(id);
			// Host names are not compared, because a name with an underscore is recorded as its address.
			if (session != null && session.getPeerPort() == server.port()) session.invalidate();
		}
	}

	/** Returns the current pool for a key. A change of the TLS configuration replaces it. */
	private ConnectionPool pool(PoolKey key) {
		for (;;) {
			SSLContext tls = key.server.secure() ? currentTls() : null;
			ConnectionPool pool =
					pools.computeIfAbsent(key, absent -> new ConnectionPool(tls, Clock.SYSTEM, scheduler));
			if (pool.tls == tls) return pool;
			discard(key, pool);
		}
	}

	private SSLContext currentTls() {
		SSLContext given = sslContext == null ? null : sslContext.get();
		try {
			return given == null ? SSLContext.getDefault() : given;
		} catch (NoSuchAlgorithmException e) {
			throw new IllegalStateException("the JVM's default TLS configuration is invalid", e);
		}
	}

	/** Stops using a pool. Its requests in flight complete. */
	private void discard(PoolKey key, ConnectionPool pool) {
		if (pools.remove(key, pool)) pool.close();
	}

	private void discardIf(PoolKey key, Predicate<ConnectionPool> condition) {
		ConnectionPool pool = pools.get(key);
		if (pool != null && condition.test(pool)) discard(key, pool);
	}
}
