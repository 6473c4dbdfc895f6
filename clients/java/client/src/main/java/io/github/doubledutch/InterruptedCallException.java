package io.github.doubledutch;

/**
 * The thread was interrupted while waiting for a lock or a server. Its interrupt status is set, and
 * the acquire is cancelled. This is an unchecked form of {@link InterruptedException}.
 */
public final class InterruptedCallException extends DoubleDutchException {
	private static final long serialVersionUID = 1;

	InterruptedCallException(InterruptedException cause) {
		super("the thread was interrupted", null);
		initCause(cause);
	}
}
