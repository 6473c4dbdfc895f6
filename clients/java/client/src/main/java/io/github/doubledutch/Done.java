package io.github.doubledutch;

import java.util.OptionalLong;

/**
 * The outcome of a task.
 *
 * @param result the value that the work returned on whichever client ran it, after a round trip
 *     through JSON: a String, Boolean, Long, Double, List, Map or null
 * @param mine whether this call ran the work
 * @param attempt the number of the attempt that succeeded, starting at 1
 * @param owner the owner of that attempt
 * @param token the fencing token of that attempt
 * @param leftOut why this run was skipped (see {@link TaskRequest#startWithin} and
 *     {@link TaskRequest#revision}), or "" if it ran
 */
public record Done(Object result, boolean mine, int attempt, String owner, long token,
		String leftOut) {
	// The revision is part of leftOut, because a new component would break record patterns.
	private static final String OUTDATED_PREFIX = "outdated by revision ";

	static Done outdated(long newer) {
		return new Done(null, false, 0, "", 0, OUTDATED_PREFIX + newer);
	}

	/** Returns the higher revision that started earlier, if that is why the work was skipped. */
	public OptionalLong outdatedBy() {
		if (!leftOut.startsWith(OUTDATED_PREFIX)) return OptionalLong.empty();
		return OptionalLong.of(Long.parseLong(leftOut.substring(OUTDATED_PREFIX.length())));
	}
}
