package io.github.doubledutch;

/** The task is done, but its result was not stored because it is not JSON or is too large. */
public final class ResultNotKeptException extends DoubleDutchException {
	private static final long serialVersionUID = 1;

	ResultNotKeptException(String message) {
		super(message, null);
	}
}
