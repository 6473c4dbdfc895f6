package io.github.doubledutch;

import static java.util.concurrent.TimeUnit.HOURS;
import static java.util.concurrent.TimeUnit.MICROSECONDS;
import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.DynamicTest.dynamicTest;

import java.time.Duration;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeoutException;
import java.util.function.Consumer;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestFactory;
import org.junit.jupiter.api.function.Executable;

/** What becomes of an asynchronous acquire whose caller gives up. */
class LockFutureTest extends SharedServer {
	private final DoubleDutch dd = connect();

	@TestFactory
	Stream<DynamicTest> givingUpLeavesTheQueue() {
		Map<String, Consumer<CompletableFuture<?>>> ways = new LinkedHashMap<>();
		ways.put("timeout of get", LockFutureTest::assertGetTimesOut);
		ways.put("timeout of a stage's get", future -> assertGetTimesOut(future.exceptionally(error -> null)));
		ways.put("interrupt of get", future -> assertInterrupted(future::get));
		ways.put("interrupt of a timed get", future -> assertInterrupted(() -> future.get(1, HOURS)));
		ways.put("cancel of a stage", future -> assertTrue(laterStage(future).cancel(false)));
		ways.put("orTimeout of a stage", future -> assertInstanceOf(TimeoutException.class,
				laterStage(future).orTimeout(1, MILLISECONDS).handle((value, error) -> error).join()));
		ways.put("completeOnTimeout of a stage", future -> assertEquals("late",
				laterStage(future).completeOnTimeout("late", 1, MILLISECONDS).join()));

		return ways.entrySet().stream().map(way -> dynamicTest(way.getKey(), () -> {
			String name = way.getKey();
			try (Lease holder = dd.lock(name)) {
				CompletableFuture<?> waiter = dd.lockAsync(name);
				assertLeavesTheQueue(name, () -> way.getValue().accept(waiter));

				CompletableFuture<?> trier = dd.request(name).tryLockAsync(Duration.ofHours(1));
				assertLeavesTheQueue(name, () -> way.getValue().accept(trier));
				holder.check();
			}
		}));
	}

	private static CompletableFuture<String> laterStage(CompletableFuture<?> future) {
		return future.thenApply(lease -> "granted").thenApplyAsync(String::toUpperCase);
	}

	private static void assertGetTimesOut(CompletableFuture<?> future) {
		assertThrows(TimeoutException.class, () -> future.get(1, MILLISECONDS));
	}

	private static void assertInterrupted(Executable get) {
		Thread.currentThread().interrupt();
		assertThrows(InterruptedException.class, get);
	}

	@Test
	void grantIsRejectedWhileTheHandlersOfATimeoutRun() {
		LockFuture<String> acquire = new LockFuture<>();
		CompletableFuture<Void> stage = acquire.thenAccept(lease -> {});
		CompletableFuture<Boolean> wasDelivered = stage.handle((value, error) -> acquire.complete("lease"));

		stage.completeExceptionally(new TimeoutException());

		assertFalse(wasDelivered.join());
		assertTrue(acquire.isCancelled());
	}

	@Test
	void grantThatRacesWithATimeoutIsEitherReturnedOrRejected() throws Exception {
		for (int round = 0; round < 5_000; round++) {
			LockFuture<String> acquire = new LockFuture<>();
			CompletableFuture<Boolean> wasDelivered = new CompletableFuture<>();
			Background.run(() -> wasDelivered.complete(acquire.complete("lease")));

			boolean wasReturned;
			try {
				wasReturned = acquire.get(round % 50, MICROSECONDS).equals("lease");
			} catch (TimeoutException e) {
				wasReturned = false;
			}

			assertEquals(resultOf(wasDelivered), wasReturned);
		}
	}

	@Test
	void leaseThatAStageHasReceivedIsKept() throws Exception {
		CompletableFuture<Lease> received = new CompletableFuture<>();
		CompletableFuture<Void> work = dd.lockAsync("working").thenCompose(lease -> {
			received.complete(lease);
			return new CompletableFuture<>();
		});

		try (Lease lease = resultOf(received)) {
			assertGetTimesOut(work);
			work.cancel(true);

			lease.check();
			assertTrue(dd.show("working").held());
		}
	}
}
