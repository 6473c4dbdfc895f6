package io.github.doubledutch.wire;

import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.charset.StandardCharsets;

/**
 * The clock that leases are counted by, in seconds. It never goes back. {@link System#nanoTime} stands still while the machine is suspended, and
 * leases do not; so the clock adds what Linux' uptime says beside it. Elsewhere a suspend is not noticed.
 */
public final class SystemClock {
	private static final SystemClock SHARED = new SystemClock();

	/** Uptime comes in hundredths of a second. What differs by less than this was no suspend. */
	private static final double SUSPEND_THRESHOLD = 0.05;

	private final RandomAccessFile uptime = open();
	private final byte[] line = new byte[32];
	private double suspended;
	private double uptimeOffset = uptime == null ? 0 : uptime() - monotonic(); // by how much uptime is ahead, without suspends

	private SystemClock() {}

	public static double now() {
		return SHARED.read();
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

	private synchronized double read() {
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
			return 0; // then nothing is added
		}
	}
}
