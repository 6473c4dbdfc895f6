package io.github.doubledutch;

import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;

import io.github.doubledutch.ddtest.Call;
import io.github.doubledutch.ddtest.Fault;
import io.github.doubledutch.ddtest.TestServer;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import java.util.function.BooleanSupplier;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;

/** The base class of tests that share one server per class. */
public abstract class SharedServer {
	/** Longer than any wait of a test, so that an expiry cannot pass for a release. */
	public static final Duration LONG_TTL = Duration.ofHours(1);

	protected static TestServer server;

	@BeforeAll
	static void start() {
		server = TestServer.start();
	}

	@AfterAll
	static void stop() {
		server.close();
	}

	protected static DoubleDutch connect() {
		return builder().build();
	}

	protected static DoubleDutch.Builder builder() {
		return builder(server);
	}

	/** Starts building a client of a test's own server, whose leases last for {@link #LONG_TTL}. */
	public static DoubleDutch.Builder builder(TestServer own) {
		return DoubleDutch.builder(own.url()).owner("worker-3").ttl(LONG_TTL);
	}

	/**
	 * Ends the wait of a lock's only waiter, and checks that its client gives up the queue position.
	 * An empty queue alone would not show that: the server drops a waiter 15 s after its last poll.
	 */
	protected static void assertLeavesTheQueue(String name, Runnable endWait) throws InterruptedException {
		server.awaitWaiters(name, 1);
		Fault releases = server.every(Call.RELEASE).delay(Duration.ZERO);
		try (DoubleDutch observer = connect()) {
			endWait.run();
			releases.await();
			await("the waiter has left the queue", () -> observer.show(name).queueLength() == 0);
		} finally {
			releases.stop();
		}
	}

	/** Acquires a lock in another thread. */
	public static CompletableFuture<Lease> lockInBackground(LockRequest request) {
		return CompletableFuture.supplyAsync(request::lock, Background::run);
	}

	/** Polls until the condition holds. Only a hang reaches the timeout. */
	public static void await(String description, BooleanSupplier condition) throws InterruptedException {
		for (long end = System.nanoTime() + Duration.ofSeconds(60).toNanos(); !condition.getAsBoolean(); Thread.sleep(2)) {
			if (System.nanoTime() > end) throw new AssertionError("timed out waiting until " + description);
		}
	}

	/** Like the other {@code await}, for a condition that needs a garbage collection. */
	public static void collectGarbageUntil(String description, BooleanSupplier condition) throws InterruptedException {
		await(description, () -> {
			System.gc();
			LockSupport.parkNanos(Duration.ofMillis(100).toNanos()); // leaves time for the other threads
			return condition.getAsBoolean();
		});
	}

	public static void await(CountDownLatch latch) throws InterruptedException {
		if (!latch.await(60, TimeUnit.SECONDS)) throw new AssertionError("timed out waiting for the latch");
	}

	/** Waits for a future's result. Unlike {@code join}, it ends in a hang. */
	public static <T> T resultOf(Future<T> future) {
		return assertDoesNotThrow(() -> future.get(60, TimeUnit.SECONDS));
	}
}
