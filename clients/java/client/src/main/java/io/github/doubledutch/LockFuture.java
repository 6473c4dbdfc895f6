package io.github.doubledutch;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.function.BooleanSupplier;

/**
 * The future of an acquire, or a stage that is derived from it. A caller that gives up on any of them
 * cancels the acquire, because no code would receive its lease and close it.
 *
 * <p>Take {@code lockAsync().thenAccept(work).orTimeout(…)}. Once the last stage has timed out, a plain
 * future would skip {@code work}, but still acquire the lock and renew it for ever.
 *
 * <p>A stage that gets its result from the stage before it calls none of the methods below. So if one
 * of them ends a stage, the application has given up, or a timeout has done so for it. A lease that has
 * been delivered by then is left alone, because some stage may be working under it.
 */
final class LockFuture<T> extends CompletableFuture<T> {
	/** The first future of the chain, which may be this one. */
	private final LockFuture<?> acquire;
	/** Whether this acquire is about to be cancelled, and so must reject its lease. */
	private volatile boolean isAbandoned;

	LockFuture() {
		acquire = this;
	}

	private LockFuture(LockFuture<?> acquire) {
		this.acquire = acquire;
	}

	@Override
	public <U> CompletableFuture<U> newIncompleteFuture() {
		return new LockFuture<>(acquire);
	}

	@Override
	public boolean complete(T value) {
		return !isAbandoned && end(() -> super.complete(value));
	}

	@Override
	public boolean completeExceptionally(Throwable error) {
		return end(() -> super.completeExceptionally(error));
	}

	@Override
	public boolean cancel(boolean mayInterruptIfRunning) {
		return end(() -> super.cancel(mayInterruptIfRunning));
	}

	/**
	 * Ends this future, and cancels the acquire if this is a later stage. The cancellation comes last,
	 * or it would reach this stage in place of its own outcome, such as a timeout. But ending the stage
	 * runs its handlers, which can take long, so the acquire is marked first.
	 */
	private boolean end(BooleanSupplier ending) {
		if (this == acquire || isDone()) return ending.getAsBoolean();

		acquire.isAbandoned = true;
		try {
			return ending.getAsBoolean();
		} finally {
			acquire.cancel(true);
		}
	}

	@Override
	public T get() throws InterruptedException, ExecutionException {
		try {
			return super.get();
		} catch (InterruptedException e) {
			return giveUpAfter(e);
		}
	}

	@Override
	public T get(long timeout, TimeUnit unit)
			throws InterruptedException, ExecutionException, TimeoutException {
		try {
			return super.get(timeout, unit);
		} catch (InterruptedException e) {
			return giveUpAfter(e);
		} catch (TimeoutException e) {
			if (giveUp()) throw e;
			return super.get();
		}
	}

	private T giveUpAfter(InterruptedException interrupt) throws InterruptedException, ExecutionException {
		if (giveUp()) throw interrupt;

		Thread.currentThread().interrupt();
		return super.get(); // it does not wait, and so ignores the interrupt
	}

	/** Cancels the acquire. Returns false if the result has arrived meanwhile, which the caller must get. */
	private boolean giveUp() {
		return acquire.cancel(true) || !isDone();
	}
}
