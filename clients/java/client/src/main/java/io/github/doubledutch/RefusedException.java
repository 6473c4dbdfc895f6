package io.github.doubledutch;

/** The server rejected the request, and retrying would not help. See {@link #code}. */
public class RefusedException extends DoubleDutchException {
	private static final long serialVersionUID = 1;

	private final String code;

	RefusedException(String message, Problem problem) {
		super(message, problem);
		code = problem.code();
	}

	/** Returns the most specific exception for a rejected acquire of these locks. */
	static RefusedException of(Problem problem, java.util.List<String> names) {
		if (problem.code().equals("held")) return new HeldException(problem, names);
		if (problem.code().equals("deadlock")) return new DeadlockException(problem);
		return of(problem);
	}

	static RefusedException of(Problem problem) {
		return new RefusedException(problem.toString(), problem);
	}

	/** Returns the machine-readable error code. The HTTP API reference lists all codes. */
	public final String code() {
		return code;
	}
}
