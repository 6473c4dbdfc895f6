package io.github.doubledutch;

import java.lang.invoke.MethodHandles;
import java.lang.invoke.MethodType;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.ThreadFactory;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Consumer;

/** The threads of all clients. They do not keep the program alive, and end when there is nothing to do. Where Java has virtual threads, work runs in those. */
final class Background {
	private Background() {}

	private static final ExecutorService WORKERS = workers();
	private static final ScheduledThreadPoolExecutor TIMER = new ScheduledThreadPoolExecutor(1, daemons("doubledutch-timer"));

	static {
		TIMER.setKeepAliveTime(10, TimeUnit.SECONDS);
		TIMER.allowCoreThreadTimeOut(true);
		TIMER.setRemoveOnCancelPolicy(true);
	}

	private static ExecutorService workers() {
		try {
			MethodType type = MethodType.methodType(ExecutorService.class);
			return (ExecutorService) MethodHandles.publicLookup().findStatic(Executors.class, "newVirtualThreadPerTaskExecutor", type).invoke();
		} catch (Throwable e) { // before Java 21
			return Executors.newCachedThreadPool(daemons("doubledutch-worker"));
		}
	}

	private static ThreadFactory daemons(String name) {
		return work -> {
			Thread thread = new Thread(work, name);
			thread.setDaemon(true);
			return thread;
		};
	}

	/** Runs something later. It must be brief: there is one timer for all. */
	static Future<?> after(double seconds, Runnable work) {
		return TIMER.schedule(work, (long) (Math.min(seconds, 1e9) * 1e9), TimeUnit.NANOSECONDS);
	}

	static void run(Runnable work) {
		WORKERS.execute(work);
	}

	/**
	 * Does something in a thread of its own. Whoever cancels the result, or completes it otherwise, such as with {@code orTimeout}, interrupts it; what
	 * comes of it all the same goes to {@code unwanted}.
	 */
	static <T> CompletableFuture<T> start(Callable<T> work, Consumer<? super T> onDiscarded) {
		CompletableFuture<T> result = new CompletableFuture<>();
		AtomicBoolean isFinished = new AtomicBoolean();
		FutureTask<Void> task = new FutureTask<>(() -> {
			try {
				T value = work.call();
				isFinished.set(true);
				if (!result.complete(value)) onDiscarded.accept(value);
			} catch (Throwable e) {
				isFinished.set(true);
				result.completeExceptionally(e);
			}
		}, null);
		result.whenComplete((value, error) -> {
			if (!isFinished.get()) task.cancel(true);
		});
		run(task);
		return result;
	}

	/** Does something to its end, whether or not the calling thread is interrupted. */
	static <T> T runUninterruptibly(Callable<T> work) {
		try {
			return start(work, value -> {}).join();
		} catch (CompletionException e) {
			throw e.getCause() instanceof RuntimeException cause ? cause : e;
		}
	}
}
