package io.github.doubledutch;

import io.github.doubledutch.transport.Clock;
import java.util.OptionalInt;
import java.util.concurrent.locks.ReentrantLock;

/**
 * Lets a client's event streams share their search for a ready server. An outage reaches all
 * streams at once, and each would otherwise open a connection to every server.
 */
final class ReadySearch {
	/** For how many seconds the result of a search is reused. */
	private static final double REUSE = 1;

	interface Probe {
		/** Returns the index of a server that is ready. */
		OptionalInt findReady() throws InterruptedException;
	}

	private final Clock clock;
	/** Guards the fields below. */
	private final ReentrantLock turn = new ReentrantLock();
	private double reuseUntil = Double.NEGATIVE_INFINITY;
	private OptionalInt found = OptionalInt.empty();

	ReadySearch(Clock clock) {
		this.clock = clock;
	}

	/** Returns the result of a running or recent search, or else runs the probe. */
	OptionalInt share(Probe probe) throws InterruptedException {
		turn.lockInterruptibly();
		try {
			if (clock.now() >= reuseUntil) {
				found = probe.findReady();
				reuseUntil = clock.now() + REUSE;
			}
			return found;
		} finally {
			turn.unlock();
		}
	}
}
