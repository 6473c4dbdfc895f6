package io.github.doubledutch;

import java.util.Optional;

/**
 * The base class of the client's exceptions, all of which are unchecked. Most applications handle
 * {@link HeldException}, {@link LeaseLostException} and {@link UnavailableException}.
 */
public abstract class DoubleDutchException extends RuntimeException {
	private static final long serialVersionUID = 1;

	private final transient Problem problem;

	DoubleDutchException(String message, Problem problem) {
		super(message);
		this.problem = problem;
	}

	/** Returns the server's error response, if there was one. */
	public Optional<Problem> problem() {
		return Optional.ofNullable(problem);
	}
}
