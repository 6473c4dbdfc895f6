package io.github.doubledutch;

/**
 * No server confirmed the request, but it may have taken effect. After an acquire, the client
 * releases any lock that may have been granted.
 */
public final class UnknownOutcomeException extends UnavailableException {
	private static final long serialVersionUID = 1;

	UnknownOutcomeException(String message, Problem problem) {
		super(message, problem);
	}
}
