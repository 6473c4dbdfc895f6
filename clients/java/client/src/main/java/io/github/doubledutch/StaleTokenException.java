package io.github.doubledutch;

/**
 * The resource has seen a newer fencing token, so the lock has had a later holder. Nothing was
 * written.
 */
public final class StaleTokenException extends DoubleDutchException {
	private static final long serialVersionUID = 1;

	StaleTokenException(String resource, long token, long newest) {
		super("fencing token " + token + " for " + resource + " is stale; the newest is " + newest,
				null);
	}
}
