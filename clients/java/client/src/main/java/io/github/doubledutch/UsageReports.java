package io.github.doubledutch;

import io.github.doubledutch.transport.JsonObject;
import io.github.doubledutch.values.Names;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.stream.Collectors;

/**
 * Collects the actual usage of a lease's rate limits until the release. Safe for concurrent use.
 */
final class UsageReports {
	/** The largest size of a rate limit. */
	private static final int MAX_USED = 1_000_000_000;

	private final List<JsonObject> locks;
	private final Map<String, Integer> reports = new LinkedHashMap<>(); // guarded by this

	/** @param locks the server's description of each granted lock */
	UsageReports(List<JsonObject> locks) {
		this.locks = locks;
	}

	/**
	 * A mutex does not count, so that a report stays harmless when an operator removes a rate limit.
	 */
	private static boolean isSemaphore(JsonObject lock) {
		return lock.has("permits") || (lock.has("slots") && !lock.has("per"));
	}

	/** Returns the only lock that a report without a name can mean. */
	String defaultName() {
		if (locks.size() == 1) return locks.getFirst().text("name");

		List<JsonObject> candidates = locks.stream()
				.filter(lock -> lock.integer("take") > 1 && !isSemaphore(lock))
				.toList();
		if (candidates.isEmpty()) candidates = locks.stream().filter(lock -> lock.has("per")).toList();
		if (candidates.size() == 1) return candidates.getFirst().text("name");

		throw new IllegalArgumentException("cannot tell which of " + names()
				+ " the usage applies to; pass its name: used(permits, name)");
	}

	synchronized void put(String name, int permits) {
		String prefix = "cannot report usage of " + Names.quote(name) + ": ";
		JsonObject lock = locks.stream()
				.filter(granted -> granted.text("name").equals(name))
				.findFirst()
				.orElseThrow(() ->
						new IllegalArgumentException(prefix + "the lease covers only " + names()));
		if (isSemaphore(lock)) {
			throw new IllegalArgumentException(prefix + "it is a semaphore, not a rate limit");
		}
		if (permits < 0 || permits > MAX_USED) {
			throw new IllegalArgumentException(prefix + permits + " is not between 0 and " + MAX_USED);
		}

		reports.put(name, permits);
	}

	/** Returns the path and query of a release that carries the reports, if there are any. */
	synchronized Optional<String> releasePath() {
		StringBuilder path = new StringBuilder();
		reports.forEach((name, permits) -> path.append(path.isEmpty()
				? "/v1/locks/" + Names.segment(name) + "?used=" + permits
				: "&usage=" + permits + ":" + Names.segment(name)));
		return path.isEmpty() ? Optional.empty() : Optional.of(path.toString());
	}

	private String names() {
		return locks.stream()
				.map(lock -> Names.quote(lock.text("name")))
				.collect(Collectors.joining(", "));
	}
}
