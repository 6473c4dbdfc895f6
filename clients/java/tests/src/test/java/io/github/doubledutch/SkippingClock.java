package io.github.doubledutch;

import io.github.doubledutch.transport.Clock;
import java.time.Duration;
import java.util.concurrent.atomic.DoubleAdder;

/**
 * The real clock, which a test can move ahead. A lease can then be too long to expire on a slow
 * machine, and still be renewed within a second.
 */
final class SkippingClock implements Clock {
	static final Duration TTL = Duration.ofHours(1);

	private final DoubleAdder skipped = new DoubleAdder();

	@Override
	public double now() {
		return SYSTEM.now() + skipped.sum();
	}

	@Override
	public void sleep(double seconds) throws InterruptedException {
		SYSTEM.sleep(seconds);
	}

	void skip(Duration time) {
		skipped.add(time.toSeconds());
	}

	/** Makes the renewal of a lease with {@link #TTL} due. */
	void skipToRenewal() {
		skip(TTL.dividedBy(3));
	}
}
