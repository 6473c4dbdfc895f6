package io.github.doubledutch.ddtest;

import java.util.Locale;
import java.util.Set;

/** Decides which of the JVM's environment variables a test server inherits. */
final class Variables {
	private Variables() {}

	private static final String PREFIX = "DOUBLEDUTCH_";

	/**
	 * The settings that a test may change, without the prefix. Any other may belong to the real
	 * server, such as its API key or audit log, or may keep a test server from starting.
	 */
	private static final Set<String> INHERITED = Set.of(
			// Limits
			"MAX_CLUSTER_VERSION", "MAX_CONNECTIONS", "MAX_CONNECTIONS_PER_IP", "MAX_LEASES",
			"MAX_LOCKS", "MAX_SESSIONS", "MAX_TASK_MEMORY", "MAX_TTL", "MAX_WAITERS",
			"MAX_WAITERS_PER_LOCK", "MIN_FREE_SPACE",
			// Timing
			"CLUSTER_TIMING", "HANG_TIMEOUT", "SHUTDOWN_TIMEOUT",
			// What the server logs, or serves on its own port
			"LOG_FORMAT", "LOG_LEVEL", "METRICS_PREFIX", "SERVER_NAME", "TERRAFORM",
			// For a script that wraps the binary
			"PROGRAM");

	static boolean isInherited(String variable) {
		String name = variable.toUpperCase(Locale.ROOT); // Windows ignores the case
		if (name.startsWith(PREFIX)) return INHERITED.contains(name.substring(PREFIX.length()));

		// The server would report to a real trace collector, or to systemd.
		return !name.startsWith("OTEL_") && !name.equals("NOTIFY_SOCKET");
	}
}
