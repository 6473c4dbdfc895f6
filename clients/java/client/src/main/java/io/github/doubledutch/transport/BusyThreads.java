package io.github.doubledutch.transport;

import java.io.IOException;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.atomic.AtomicInteger;

/**
 * Counts the threads that need a processor for their requests, for example to compute a TLS
 * handshake. A thread that waits for the network does not count. Safe for concurrent use.
 */
final class BusyThreads {
	private final AtomicInteger count = new AtomicInteger();

	/** Work that may block, and that an interrupt ends. */
	interface Blocking<T> {
		T call() throws IOException, InterruptedException;
	}

	int count() {
		return count.get();
	}

	/**
	 * Runs work on a connection in the calling thread, and counts that thread. A fork-join pool
	 * replaces the thread meanwhile, so that its waiters cannot starve a holder.
	 *
	 * @throws InterruptedException even if the interrupt has closed the connection
	 * @throws RejectedExecutionException if that pool is at its limit of threads
	 */
	<T> T run(Blocking<T> work) throws IOException, InterruptedException {
		return run(work, false);
	}

	/**
	 * @param isBrief whether the work runs even in a pool that cannot replace the thread. A release
	 *     must, because the waiters that have filled the pool may be waiting for it
	 */
	<T> T run(Blocking<T> work, boolean isBrief) throws IOException, InterruptedException {
		if (Thread.interrupted()) throw new InterruptedException();

		Blocker<T> blocker = new Blocker<>(work);
		try {
			ForkJoinPool.managedBlock(blocker);
		} catch (RejectedExecutionException e) {
			if (!isBrief) throw e;
			blocker.block();
		}
		if (blocker.error == null) return blocker.result;
		if (Thread.interrupted()) throw new InterruptedException();
		throw blocker.error;
	}

	/** Runs a part of the work of {@link #run} that needs no processor. */
	<T> T whileIdle(Blocking<T> wait) throws IOException, InterruptedException {
		count.decrementAndGet();
		try {
			return wait.call();
		} finally {
			count.incrementAndGet();
		}
	}

	private final class Blocker<T> implements ForkJoinPool.ManagedBlocker {
		private final Blocking<T> work;
		private T result;
		private IOException error;

		Blocker(Blocking<T> work) {
			this.work = work;
		}

		@Override
		public boolean block() throws InterruptedException {
			count.incrementAndGet();
			try {
				result = work.call();
			} catch (IOException e) {
				error = e;
			} finally {
				count.decrementAndGet();
			}
			return true;
		}

		@Override
		public boolean isReleasable() {
			return false;
		}
	}
}
