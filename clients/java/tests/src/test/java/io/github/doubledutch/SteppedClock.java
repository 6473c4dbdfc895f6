package io.github.doubledutch;

import io.github.doubledutch.transport.Clock;
import java.util.Collections;
import java.util.HashMap;
import java.util.Map;

/** Virtual time for background threads. It passes only in {@link #advance}, while they all sleep. */
final class SteppedClock implements Clock {
	private final Map<Thread, Double> wakeTimes = new HashMap<>();
	private double now;

	@Override
	public synchronized double now() {
		return now;
	}

	@Override
	public synchronized void sleep(double seconds) throws InterruptedException {
		double wakeTime = now + seconds;
		wakeTimes.put(Thread.currentThread(), wakeTime);
		notifyAll();

		try {
			while (now < wakeTime) wait();
		} finally {
			wakeTimes.remove(Thread.currentThread());
		}
	}

	/** Moves the clock ahead at once, as a pause of the JVM does. */
	synchronized void jump(double seconds) {
		now += seconds;
		notifyAll();
	}

	synchronized boolean hasNoSleeper() {
		return wakeTimes.isEmpty();
	}

	/** Lets this many threads run for some seconds, and returns when all of them sleep again. */
	synchronized void advance(double seconds, int threads) throws InterruptedException {
		double end = now + seconds;
		for (;;) {
			while (wakeTimes.values().stream().filter(time -> time > now).count() < threads) wait();
			if (now == end) return;

			now = Math.min(end, Collections.min(wakeTimes.values()));
			notifyAll();
		}
	}
}
