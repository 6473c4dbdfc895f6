package io.github.doubledutch;

import java.util.concurrent.CountDownLatch;

/**
 * The work of a task. Its result is stored and returned to every client that asks for the task.
 *
 * <p>The task is done when the work returns. Commit a database transaction inside it, and wait there
 * for a future or a {@code Mono}.
 *
 * <p>If the claim is lost, the client interrupts the work's thread. The attempt is then no success,
 * even if the work returns normally. Nor is it reported as failed, because a job that the work was
 * waiting for may still be running: the claim expires, and the attempt counts as lost. Only a
 * {@link NotDoneException} or a {@link LeaseLostException} from the work is reported at once.
 *
 * <p>An interrupt does not end a socket's read in a platform thread, and so no hung JDBC call. In a virtual
 * thread it closes the socket. Jobs have platform threads, because work that computes for long would keep
 * the application's virtual threads from running. So move a call that can hang to a virtual thread. This
 * passes the interrupt on, and waits until that thread has ended:
 *
 * <pre>{@code
 * try (ExecutorService threads = Executors.newVirtualThreadPerTaskExecutor()) {
 *     return threads.invokeAny(List.of(this::queryDatabase));
 * }
 * }</pre>
 *
 * <p>A normal return is also a failed attempt if the work has seen the loss in its claim, if its job
 * or its cancelled future has interrupted it, or if it returns with the interrupt status set. To let an
 * attempt finish, close its {@link Job} before you close the client.
 *
 * @param <E> the exception that it may throw
 */
@FunctionalInterface
public interface Work<E extends Exception> {
	/**
	 * Runs the work. The result must be null, a String, a Boolean, a number, or a List or Map of
	 * these, and at most 16 KiB as JSON.
	 */
	Object run(Claim claim) throws E;

	/**
	 * Work without a result.
	 *
	 * @param <E> the exception that it may throw
	 */
	@FunctionalInterface
	interface Plain<E extends Exception> {
		/** Runs the work. */
		void run() throws E;
	}

	/**
	 * Work without a result that uses its claim, for example for the fencing token.
	 *
	 * @param <E> the exception that it may throw
	 */
	@FunctionalInterface
	interface WithClaim<E extends Exception> {
		/** Runs the work. */
		void run(Claim claim) throws E;
	}

	/**
	 * The work of a leader in one term; see {@link DoubleDutch#lead}.
	 *
	 * @param <E> the exception that it may throw
	 */
	@FunctionalInterface
	interface AsLeader<E extends Exception> {
		/**
		 * Works until {@code stop} reaches zero, and returns only when that work has ended, including any
		 * in other threads. That happens when the job is closed, and when the lease ends. A loss also
		 * interrupts the thread.
		 */
		void run(Lease lease, CountDownLatch stop) throws E;
	}
}
