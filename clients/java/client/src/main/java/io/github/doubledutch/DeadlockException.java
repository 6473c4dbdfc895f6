package io.github.doubledutch;

/**
 * The acquire would make the session wait for itself. Release the session's locks and start again,
 * or acquire all locks in one request. {@link #problem} contains the cycle.
 */
public final class DeadlockException extends RefusedException {
	private static final long serialVersionUID = 1;

	DeadlockException(Problem problem) {
		super(problem.toString(), problem);
	}
}
