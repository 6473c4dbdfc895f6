package io.github.doubledutch;

import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Function;

/**
 * One call of {@link LockRequest#withLockAsync}. It owns the lease from the grant until the work's stage
 * has ended, so no future ever carries a lease that a caller could drop.
 *
 * <p>The grant races with a caller that gives up, and the first ends the wait. If the caller wins, the work
 * is never called, and a grant that still arrives is released. If the grant wins, the caller can no longer
 * affect the work or the lease. No thread is held while the stage runs.
 */
final class AsyncScope<T> {
	private final LockRequest.Prepared request;
	private final Function<Lease, ? extends CompletionStage<? extends T>> work;
	private final CompletableFuture<T> result = new CompletableFuture<>();
	private final AtomicBoolean isWaitOver = new AtomicBoolean();

	AsyncScope(LockRequest.Prepared request, Function<Lease, ? extends CompletionStage<? extends T>> work) {
		this.request = request;
		this.work = work;
	}

	CompletableFuture<T> start() {
		CompletableFuture<Void> waiting = Background.startWait(new CompletableFuture<>(), this::acquireAndStart, _ -> {});
		waiting.whenComplete((_, error) -> {
			if (error != null) result.completeExceptionally(error);
		});

		result.whenComplete((_, _) -> {
			if (isWaitOver.compareAndSet(false, true)) waiting.cancel(true);
		});
		return result;
	}

	private Void acquireAndStart() throws InterruptedException {
		Lease lease = request.acquire();

		// The handler that ends the wait may run late, after the caller's own handlers of a timeout.
		boolean isWanted = isWaitOver.compareAndSet(false, true) && !result.isDone();
		if (isWanted) startWork(lease);
		else lease.closeAsync(request.options().trace);
		return null;
	}

	private void startWork(Lease lease) {
		try {
			CompletionStage<? extends T> stage = Objects.requireNonNull(work.apply(lease), "the work has returned no stage");
			stage.whenComplete((value, error) -> finish(lease, value, error));
		} catch (Throwable e) {
			finish(lease, null, e);
		}
	}

	/** Closes the lease in the background, because the stage may have ended in an event loop. */
	private void finish(Lease lease, T value, Throwable workError) {
		try {
			lease.closeAsync(request.options().trace).whenComplete((_, closeError) -> complete(value, workError, closeError));
		} catch (OutOfMemoryError e) {
			complete(value, workError, e); // the lease is no longer renewed, and expires
		}
	}

	/** Combines the outcomes as try-with-resources does. */
	private void complete(T value, Throwable workError, Throwable closeError) {
		if (workError == null) {
			if (closeError == null) result.complete(value);
			else result.completeExceptionally(closeError);
			return;
		}

		boolean isWrapped = workError instanceof CompletionException && workError.getCause() != null;
		Throwable cause = isWrapped ? workError.getCause() : workError;
		if (closeError != null && closeError != cause) cause.addSuppressed(closeError);
		result.completeExceptionally(cause);
	}
}
