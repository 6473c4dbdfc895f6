package io.github.doubledutch;

/**
 * The outcome of an at-most-once task is unknown because its claim was lost. An operator must find
 * out what happened and run {@code doubledutch task settle}.
 */
public final class TaskUnknownException extends DoubleDutchException {
	private static final long serialVersionUID = 1;

	TaskUnknownException(String message) {
		super(message, null);
	}
}
