package io.github.doubledutch.transport;

import io.github.doubledutch.values.Endpoint;
import java.util.Optional;

/** Sends one request to one server. Safe for concurrent use. */
public interface Transport {
	/** Returns the result within {@code timeout} seconds. An interrupt aborts the request. */
	Reply send(Endpoint to, Request request, double timeout) throws InterruptedException;

	/** Like the other {@code send}, but a wait for a connection can extend the timeout. */
	default Reply send(Endpoint to, Request request, double timeout, QueueWait queueWait)
			throws InterruptedException {
		return send(to, request, timeout);
	}

	/**
	 * Returns a transport that shares no connection with this one, or nothing if this one keeps no
	 * connections. The caller must close the new transport's idle connections.
	 */
	default Optional<Transport> separate() {
		return Optional.empty();
	}

	/** Discards the idle connections to one server, including the keeper's. */
	default void closeIdleConnections(Endpoint server) {}

	/**
	 * Keeps the next request to a server off the connections that are idle now. They may be dead,
	 * because a request that is still open has timed out. It spares the keeper's.
	 */
	default void avoidIdleConnections(Endpoint server) {}

	/**
	 * Closes the keeper's and the application's idle connections to a server, without blocking. Unlike
	 * {@link #closeIdleConnections(Endpoint)}, it keeps those whose requests are still open.
	 */
	default void dropIdleConnections(Endpoint server) {}

	/** Discards all idle connections. Requests in flight complete, and later ones reconnect. */
	default void closeIdleConnections() {}
}
