package io.github.doubledutch.transport;

import java.util.Deque;
import java.util.concurrent.ConcurrentLinkedDeque;
import java.util.concurrent.atomic.AtomicBoolean;
import javax.net.ssl.SSLContext;

/**
 * The idle connections to one server. Safe for concurrent use. Times are in seconds.
 *
 * <p>A timer closes the connections that stay idle, even those of a client that the application has
 * dropped. At a server's connection limit, they would keep the waiters out.
 *
 * <p>The pool takes no lock, because a renewal must not wait for a virtual thread that has no carrier.
 */
final class ConnectionPool {
	/** The least time between two sweeps. */
	private static final double MIN_SWEEP_DELAY = 1;

	/** The TLS configuration of its connections, or null for plain HTTP. */
	final SSLContext tls;

	private final Clock clock;
	private final Scheduler scheduler;
	/** The newest is first, so that the surplus of a burst stays idle and is closed. */
	private final Deque<Idle> idle = new ConcurrentLinkedDeque<>();
	private final AtomicBoolean isSweepScheduled = new AtomicBoolean();
	private volatile Runnable cancelSweep = () -> {};
	private volatile boolean isClosed;

	private record Idle(Connection connection, double since) {}

	ConnectionPool(SSLContext tls, Clock clock, Scheduler scheduler) {
		this.tls = tls;
		this.clock = clock;
		this.scheduler = scheduler;
	}

	/**
	 * Returns an idle connection, or null. It skips those that the server has closed, because a
	 * request that fails on one of them would have an unknown outcome.
	 */
	Connection take() {
		for (Idle next = idle.pollFirst(); next != null; next = idle.pollFirst()) {
			if (next.connection.isUsable()) return next.connection;
			next.connection.close();
		}
		return null;
	}

	/** Takes over a connection whose response has ended. */
	void put(Connection connection) {
		idle.addFirst(new Idle(connection, clock.now()));
		if (isClosed) close();
		else scheduleSweep(HttpTransport.MAX_IDLE);
	}

	boolean hasIdle() {
		return !idle.isEmpty();
	}

	/** Closes the idle connections, and each of the others when it is returned. */
	void close() {
		isClosed = true;
		cancelSweep.run();
		closeIdle();
	}

	void closeIdle() {
		for (Idle next = idle.pollFirst(); next != null; next = idle.pollFirst()) next.connection.close();
	}

	private void scheduleSweep(double delay) {
		if (!isSweepScheduled.compareAndSet(false, true)) return;

		try {
			cancelSweep = scheduler.after(delay, this::sweep);
		} catch (OutOfMemoryError e) {
			isSweepScheduled.set(false); // the next response tries again
		}
		if (isClosed) cancelSweep.run();
	}

	private void sweep() {
		isSweepScheduled.set(false);
		for (Idle oldest = idle.peekLast(); oldest != null; oldest = idle.peekLast()) {
			double remaining = oldest.since + HttpTransport.MAX_IDLE - clock.now();
			if (remaining > 0) {
				scheduleSweep(Math.max(remaining, MIN_SWEEP_DELAY));
				return;
			}
			if (idle.removeLastOccurrence(oldest)) oldest.connection.close();
		}
	}
}
