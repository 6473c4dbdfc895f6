package io.github.doubledutch;

/** The task has failed and has no attempts left. */
public final class TaskFailedException extends DoubleDutchException {
	private static final long serialVersionUID = 1;

	private final String error;

	TaskFailedException(String message, String error) {
		super(message, null);
		this.error = error;
	}

	/** Returns the error of the last attempt. */
	public String error() {
		return error;
	}
}
