package io.github.doubledutch.transport;

import io.github.doubledutch.transport.ConnectionQueue.Ticket;
import io.github.doubledutch.values.Endpoint;
import java.io.IOException;
import java.net.SocketTimeoutException;

/**
 * One copy of a request, and its response, on an idle connection or else a new one. Afterwards the
 * connection is in the pool, belongs to the response's {@link LineStream}, or is closed.
 */
final class Exchange {
	private final ConnectionPool pool;
	private final Request request;
	private final Ticket ticket;
	private final QueueWait queueWait;
	private final BusyThreads busy;
	private boolean reusedConnection;
	private boolean mayBeSent;

	Exchange(ConnectionPool pool, Request request, Ticket ticket, QueueWait queueWait, BusyThreads busy) {
		this.pool = pool;
		this.request = request;
		this.ticket = ticket;
		this.queueWait = queueWait;
		this.busy = busy;
	}

	/**
	 * Blocks until the response has arrived, or the attempt times out.
	 *
	 * @param idle the connection to use, or null to open one
	 * @param retried whether an earlier copy of the request may have taken effect
	 */
	Reply.Received run(Connection idle, Dialer dialer, Endpoint server, boolean retried)
			throws IOException, InterruptedException {
		Connection connection = idle;
		reusedConnection = connection != null;
		try {
			if (connection == null) {
				connection = dialer.open(server, pool.tls, NetworkWait.whileConnecting(busy, queueWait));
			}
		} catch (Dialer.ProxyLoginException e) {
			return new Reply.Received(407, "", 0, "", retried, null);
		}

		try {
			return sendOn(connection, retried);
		} catch (IOException | InterruptedException | RuntimeException | Error e) {
			connection.close();
			throw e;
		}
	}

	private Reply.Received sendOn(Connection connection, boolean retried) throws IOException, InterruptedException {
		ticket.recordConnection();
		// Sending it now would only make its outcome unknown.
		if (queueWait.remaining() <= 0) throw new SocketTimeoutException("no time is left for the request");

		mayBeSent = true;
		ResponseReader response = connection.send(request, new NetworkWait(busy, queueWait::remaining));
		int status = response.readHead();
		String type = response.header("content-type");
		if (request.isStream() && status == 200 && type.startsWith(Request.EVENT_STREAM)) {
			return new Reply.Received(status, type, 0, "", retried, new LineStream(connection, response, busy));
		}

		Reply.Received received =
				new Reply.Received(status, type, retryAfter(response), response.readBody(), retried, null);
		if (response.isReusable()) pool.put(connection);
		else connection.close();
		return received;
	}

	private static double retryAfter(ResponseReader response) {
		String text = response.header("retry-after");
		return !text.isEmpty() && text.matches("\\d{1,9}") ? Double.parseDouble(text) : 0;
	}

	boolean reusedConnection() {
		return reusedConnection;
	}

	/** Returns whether any part of the request may have left. */
	boolean mayBeSent() {
		return mayBeSent;
	}
}
