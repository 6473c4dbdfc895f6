package io.github.doubledutch;

import java.util.function.BooleanSupplier;

/**
 * The part of a call's retry timeout that its caller can cut short.
 *
 * <p>For example, the report of a success is retried for 600 s, of which all but the first 30 s are
 * overtime. If its job is stopped at 10 s, the retries end at 30 s. If it is stopped at 100 s, they
 * end with the attempt or the pause that is in progress.
 *
 * @param after how many seconds of retries precede it
 * @param isUnwanted whether the caller wants the call to end
 */
record Overtime(double after, BooleanSupplier isUnwanted) {
	static final Overtime NONE = new Overtime(Double.POSITIVE_INFINITY, () -> false);
}
