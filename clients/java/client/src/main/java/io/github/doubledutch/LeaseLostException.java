package io.github.doubledutch;

/** The lock is no longer ours, or cannot be shown to be ours: stop working on what it protects. */
public final class LeaseLostException extends DoubleDutchException {
	private static final long serialVersionUID = 1;

	LeaseLostException(String message, Problem problem) {
		super(message, problem);
	}

	/** Returns the same for another caller, who has a stack of its own. */
	LeaseLostException copy() {
		return new LeaseLostException(getMessage(), problem().orElse(null));
	}
}
