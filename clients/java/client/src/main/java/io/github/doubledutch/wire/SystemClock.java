package io.github.doubledutch.wire;

import java.io.FileInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.nio.charset.StandardCharsets;
import java.util.concurrent.atomic.AtomicReference;

/**
 * A monotonic clock that keeps running while the machine is suspended. {@link System#nanoTime}
 * stops during a suspend but leases do not, so on Linux the clock adds the difference to
 * {@code /proc/uptime}. Other systems do not detect a suspend.
 *
 * <p>The file is read only when the wall clock has jumped, as it does after a suspend. The clock
 * takes no lock, so that renewals never wait for one of the application's threads.
 */
final class SystemClock implements Clock {
	/** Uptime has a resolution of 0.01 s. A smaller difference than this is not a suspend. */
	private static final double SUSPEND_THRESHOLD = 0.05;

	/**
	 * @param wallOffset how far the wall clock was ahead of the monotonic one at the last reading
	 * @param suspended the total seconds spent in suspend
	 */
	private record Reading(double wallOffset, double suspended) {}

	private final double initialUptimeOffset = uptimeOffset();
	private final AtomicReference<Reading> reading =
			new AtomicReference<>(new Reading(wallOffset(), 0));

	@Override
	public void sleep(double seconds) throws InterruptedException {
		// Sleep in steps, to notice a suspend.
		double deadline = now() + seconds;
		for (double remaining = seconds; remaining > 0; remaining = deadline - now()) {
			Thread.sleep((long) Math.ceil(Math.min(remaining, 2) * 1000));
		}
	}

	@Override
	public double now() {
		Reading current = reading.get();
		if (Math.abs(wallOffset() - current.wallOffset) > SUSPEND_THRESHOLD) {
			current = reading.updateAndGet(this::reread);
		}
		return monotonic() + current.suspended;
	}

	private Reading reread(Reading old) {
		double wallOffset = wallOffset();
		double suspended = uptimeOffset() - initialUptimeOffset;
		return new Reading(wallOffset,
				suspended > old.suspended + SUSPEND_THRESHOLD ? suspended : old.suspended);
	}

	private static double monotonic() {
		return System.nanoTime() / 1e9;
	}

	private static double wallOffset() {
		return System.currentTimeMillis() / 1e3 - monotonic();
	}

	/** Returns how far the uptime is ahead of the monotonic clock, or NaN if it is unknown. */
	private static double uptimeOffset() {
		try (InputStream file = new FileInputStream("/proc/uptime")) {
			String uptime = new String(file.readNBytes(32), StandardCharsets.US_ASCII).split(" ")[0];
			return Double.parseDouble(uptime) - monotonic();
		} catch (IOException | NumberFormatException | SecurityException e) {
			return Double.NaN;
		}
	}
}
