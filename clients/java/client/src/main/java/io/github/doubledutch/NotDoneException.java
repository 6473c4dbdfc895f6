package io.github.doubledutch;

/** Thrown by the work of an at-most-once task to say that it had no effect and may be retried. */
public final class NotDoneException extends RuntimeException {
	private static final long serialVersionUID = 1;

	public NotDoneException(String message) {
		super(message);
	}
}
