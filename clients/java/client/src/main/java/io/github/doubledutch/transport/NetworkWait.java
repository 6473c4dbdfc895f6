package io.github.doubledutch.transport;

import io.github.doubledutch.transport.BusyThreads.Blocking;
import java.io.IOException;
import java.net.SocketTimeoutException;
import java.util.function.DoubleConsumer;
import java.util.function.DoubleSupplier;

/**
 * How long the thread that uses a connection waits for the network. Times are in seconds.
 *
 * <p>Each blocking operation has a timeout of its own, and no timer closes the connection. A
 * response that has arrived therefore counts, however late its thread gets to run.
 *
 * <p>That is not enough for a new connection, which needs its thread again after each round trip.
 * For example, a virtual thread starts a handshake with a timeout of 3 s, and the application then
 * keeps all carriers busy for 4 s. The server has replied at once, but no time would be left for the
 * request. While it connects, a virtual thread therefore waits in short slices. If a slice ends with
 * a reply, but late, then the thread had no carrier, and that delay postpones the timeout.
 */
final class NetworkWait {
	private static final double SLICE = 0.1;

	private final BusyThreads busy;
	private final DoubleSupplier remaining;
	private final double slice;
	private final DoubleConsumer postpone;

	/** @param remaining supplies the time until the timeout, which may grow */
	NetworkWait(BusyThreads busy, DoubleSupplier remaining) {
		this(busy, remaining, Double.POSITIVE_INFINITY, _ -> {});
	}

	private NetworkWait(BusyThreads busy, DoubleSupplier remaining, double slice, DoubleConsumer postpone) {
		this.busy = busy;
		this.remaining = remaining;
		this.slice = slice;
		this.postpone = postpone;
	}

	/** Returns the wait of an attempt that opens a connection in the calling thread. */
	static NetworkWait whileConnecting(BusyThreads busy, QueueWait attempt) {
		return Thread.currentThread().isVirtual()
				? new NetworkWait(busy, attempt::remaining, SLICE, attempt::postpone)
				: new NetworkWait(busy, attempt::remaining);
	}

	/**
	 * Runs a blocking operation, and repeats it after a {@link SocketTimeoutException} while there is
	 * time left. The operation takes its timeout from {@link #sliceMillis} or {@link #remainingMillis}.
	 */
	<T> T await(Blocking<T> operation) throws IOException, InterruptedException {
		for (;;) {
			double start = Clock.SYSTEM.now();
			try {
				T result = busy.whileIdle(operation);
				double lateBy = Clock.SYSTEM.now() - start - slice;
				if (lateBy > 0) postpone.accept(lateBy);
				return result;
			} catch (SocketTimeoutException e) {
				if (remaining.getAsDouble() <= 0) throw e;
			}
		}
	}

	/** Returns the timeout for an operation that continues where it has timed out. */
	int sliceMillis() {
		return millis(Math.min(remaining.getAsDouble(), slice));
	}

	/** Returns the timeout for an operation that would have to start over. */
	int remainingMillis() {
		return millis(remaining.getAsDouble());
	}

	/** Never returns 0, which a socket takes for no timeout. */
	private static int millis(double seconds) {
		return Math.clamp((long) Math.ceil(seconds * 1000), 1, Integer.MAX_VALUE);
	}
}
