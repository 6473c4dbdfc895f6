package io.github.doubledutch.transport;

import java.io.FileInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.nio.charset.StandardCharsets;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.DoubleSupplier;

/**
 * A monotonic clock that keeps running while the machine is suspended. {@link System#nanoTime}
 * stops during a suspend but leases do not, so on Linux the clock adds the difference to
 * {@code /proc/uptime}. The file is read only when the wall clock has jumped, as it does after a
 * suspend.
 *
 * <p>On macOS, the JDK offers only the wall clock, so each of its forward jumps counts as a suspend.
 * Setting that clock ahead can therefore end a lease early, but setting it back extends none. On other
 * systems, this clock is {@link System#nanoTime} alone.
 *
 * <p>The clock takes no lock, so that renewals never wait for one of the application's threads.
 */
final class SystemClock implements Clock {
	/** Uptime has a resolution of 0.01 s. A smaller difference than this is not a suspend. */
	private static final double SUSPEND_THRESHOLD = 0.05;

	/**
	 * @param wallOffset how far the wall clock was ahead of the monotonic one at the last reading
	 * @param suspended the total seconds spent in suspend
	 */
	private record Reading(double wallOffset, double suspended) {}

	private final DoubleSupplier monotonic;
	private final DoubleSupplier wall;
	private final boolean isMac;
	private final double initialUptimeOffset;
	private final AtomicReference<Reading> reading;

	SystemClock() {
		this(() -> System.nanoTime() / 1e9, () -> System.currentTimeMillis() / 1e3,
				System.getProperty("os.name", "").startsWith("Mac"));
	}

	/** The suppliers return seconds. */
	SystemClock(DoubleSupplier monotonic, DoubleSupplier wall, boolean isMac) {
		this.monotonic = monotonic;
		this.wall = wall;
		this.isMac = isMac;
		initialUptimeOffset = uptimeOffset();
		reading = new AtomicReference<>(new Reading(wallOffset(), 0));
	}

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
		return monotonic.getAsDouble() + current.suspended;
	}

	private Reading reread(Reading old) {
		if (isMac) return addForwardJump(old);

		double wallOffset = wallOffset();
		double suspended = uptimeOffset() - initialUptimeOffset;
		return new Reading(wallOffset,
				suspended > old.suspended + SUSPEND_THRESHOLD ? suspended : old.suspended);
	}

	/**
	 * The JVM may pause between two readings. So the jump is measured by the lowest offset that they
	 * allow, and the highest is kept for the next time.
	 */
	private Reading addForwardJump(Reading old) {
		double before = monotonic.getAsDouble();
		double wallTime = wall.getAsDouble();
		double jump = wallTime - monotonic.getAsDouble() - old.wallOffset;
		return new Reading(wallTime - before, old.suspended + Math.max(jump, 0));
	}

	private double wallOffset() {
		return wall.getAsDouble() - monotonic.getAsDouble();
	}

	/** Returns how far the uptime is ahead of the monotonic clock, or NaN if it is unknown. */
	private double uptimeOffset() {
		try (InputStream file = new FileInputStream("/proc/uptime")) {
			String uptime = new String(file.readNBytes(32), StandardCharsets.US_ASCII).split(" ")[0];
			return Double.parseDouble(uptime) - monotonic.getAsDouble();
		} catch (IOException | NumberFormatException | SecurityException e) {
			return Double.NaN;
		}
	}
}
