package io.github.doubledutch;

/**
 * The outcome of a task.
 *
 * @param result the value that the work returned on whichever client ran it, after a round trip
 *     through JSON: a String, Boolean, Long, Double, List, Map or null
 * @param mine whether this call ran the work
 * @param attempt the number of the attempt that succeeded, starting at 1
 * @param owner the owner of that attempt
 * @param token the fencing token of that attempt
 * @param leftOut why this scheduled run was skipped (see {@link TaskRequest#startWithin}), or "" if
 *     it ran
 */
public record Done(Object result, boolean mine, int attempt, String owner, long token, String leftOut) {}
