package io.github.doubledutch.wire;

import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.charset.StandardCharsets;

/**
 * A monotonic clock that keeps running while the machine is suspended. {@link System#nanoTime}
 * stops during a suspend but leases do not, so on Linux the clock adds the difference to
 * {@code /proc/uptime}. Other systems do not detect a suspend.
 */
final class SystemClock implements Clock {
	/** Uptime has a resolution of 0.01 s. A smaller difference than this is not a suspend. */
	private static final double SUSPEND_THRESHOLD = 0.05;

	private final RandomAccessFile uptime = open();
	private final byte[] line = new byte[32];
	private double suspended;
	private double uptimeOffset = uptime == null ? 0 : uptime() - monotonic(); // at start-up

	@Override
	public void sleep(double seconds) throws InterruptedException {
		// Sleep in steps, to notice a suspend.
		double deadline = now() + seconds;
		for (double left = seconds; left > 0; left = deadline - now()) Thread.sleep((long) Math.ceil(Math.min(left, 2) * 1000));
	}

	private static RandomAccessFile open() {
		try {
			return new RandomAccessFile("/proc/uptime", "r");
		} catch (IOException | SecurityException e) {
			return null;
		}
	}

	private static double monotonic() {
		return System.nanoTime() / 1e9;
	}

	@Override
	public synchronized double now() {
		double ahead = uptime == null ? 0 : uptime() - monotonic() - uptimeOffset - suspended;
		if (ahead > SUSPEND_THRESHOLD) suspended += ahead;
		return monotonic() + suspended;
	}

	private double uptime() {
		try {
			uptime.seek(0);
			int length = Math.max(uptime.read(line), 0);
			return Double.parseDouble(new String(line, 0, length, StandardCharsets.US_ASCII).split(" ")[0]);
		} catch (IOException | NumberFormatException e) {
			return 0; // no suspend is detected
		}
	}
}
