package io.github.doubledutch;

/** The lease has ended or could not be renewed in time. Stop using the protected resource. */
public final class LeaseLostException extends DoubleDutchException {
	private static final long serialVersionUID = 1;

	LeaseLostException(String message, Problem problem) {
		super(message, problem);
	}

	/** Returns an equal exception with the stack trace of the current caller. */
	LeaseLostException copy() {
		return new LeaseLostException(getMessage(), problem().orElse(null));
	}
}
