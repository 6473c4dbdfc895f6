package io.github.doubledutch;

import static java.util.concurrent.CompletableFuture.completedFuture;
import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertNotSame;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** The lock of {@code withLockAsync} lasts exactly as long as the work, whatever the caller does. */
class WithLockAsyncTest extends SharedServer {
	private final DoubleDutch dd = connect();
	private final CompletableFuture<Lease> granted = new CompletableFuture<>();
	private final CompletableFuture<String> stage = new CompletableFuture<>();

	private CompletableFuture<String> work(Lease lease) {
		granted.complete(lease);
		return stage;
	}

	private static Throwable errorOf(CompletableFuture<?> future) {
		return resultOf(future.handle((_, error) -> error));
	}

	@Test
	void lockIsHeldUntilTheStageEndsAndFreeBeforeTheResult() {
		CompletableFuture<String> result = dd.withLockAsync("scope", this::work);
		resultOf(granted).check();
		assertTrue(dd.show("scope").held());

		stage.complete("shipped");

		assertEquals("shipped", resultOf(result));
		assertFalse(dd.show("scope").held());
	}

	@Test
	void everyFailureOfTheWorkReleasesTheLock() {
		IOException failure = new IOException("no disk");
		Error thrown = new StackOverflowError();

		assertSame(failure, errorOf(dd.withLockAsync("fails", _ -> CompletableFuture.failedStage(failure).thenRun(() -> {}))));
		assertSame(thrown, errorOf(dd.withLockAsync("fails", _ -> {
			throw thrown;
		})));
		assertInstanceOf(NullPointerException.class, errorOf(dd.withLockAsync("fails", _ -> null)));

		assertFalse(dd.show("fails").held());
	}

	@ParameterizedTest
	@ValueSource(booleans = {false, true})
	void lossFailsTheResultOrIsSuppressed(boolean workFails) {
		CompletableFuture<String> result = dd.withLockAsync("lost", this::work);
		resultOf(granted);
		server.breakHold("lost", "stuck");

		if (workFails) stage.completeExceptionally(new IOException("no disk"));
		else stage.complete("shipped");

		Throwable error = errorOf(result);
		assertInstanceOf(LeaseLostException.class, workFails ? error.getSuppressed()[0] : error);
	}

	@Test
	void tryFailsLikeABlockingLock() {
		try (Lease _ = dd.lock("busy")) {
			assertInstanceOf(HeldException.class, errorOf(dd.request("busy").waitAtMost(Duration.ZERO).withLockAsync(this::work)));
		}
		assertFalse(granted.isDone());
	}

	@Test
	void givingUpLeavesTheQueue() throws InterruptedException {
		try (Lease _ = dd.lock("queue")) {
			CompletableFuture<String> cancelled = dd.withLockAsync("queue", this::work);
			assertLeavesTheQueue("queue", () -> cancelled.cancel(true));

			CompletableFuture<String> timed = dd.withLockAsync("queue", this::work);
			assertLeavesTheQueue("queue", () -> assertInstanceOf(TimeoutException.class, errorOf(timed.orTimeout(1, MILLISECONDS))));
		}
		assertFalse(granted.isDone());
	}

	@Test
	void givingUpNeitherInterruptsTheWorkNorFreesItsLock() throws InterruptedException {
		Semaphore mayReturn = new Semaphore(0);
		CompletableFuture<Boolean> wasInterrupted = new CompletableFuture<>();
		CompletableFuture<String> result = dd.withLockAsync("running", lease -> {
			granted.complete(lease);
			mayReturn.acquireUninterruptibly();
			wasInterrupted.complete(Thread.interrupted());
			return stage;
		});
		resultOf(granted);

		result.cancel(true);
		mayReturn.release();

		assertFalse(resultOf(wasInterrupted));
		assertTrue(dd.show("running").held() && granted.join().isHeld());
		stage.complete("shipped");
		await("the lock is free", () -> !dd.show("running").held());
	}

	@Test
	void timeoutOfALongerChainLeaksNoLease() throws InterruptedException {
		try (Lease _ = dd.lock("chain")) {
			errorOf(completedFuture("chain").thenCompose(name -> dd.withLockAsync(name, this::work)).orTimeout(1, MILLISECONDS));
		}

		resultOf(granted);
		stage.complete("shipped");
		await("the lock is free", () -> !dd.show("chain").held());
	}

	/** The caller's handler of the cancellation runs before the client's, and waits for the release. */
	@Test
	void grantThatRacesWithACancellationIsReleasedWithoutACall() throws InterruptedException {
		FakeNetwork network = new FakeNetwork();
		Semaphore mayRespond = new Semaphore(0);
		CountDownLatch isReleased = new CountDownLatch(1);
		network.server = (_, request) -> {
			if (request.method().equals("DELETE")) isReleased.countDown();
			else mayRespond.acquireUninterruptibly();
			return FakeNetwork.success(request);
		};
		CompletableFuture<String> result = network.client("a").build().withLockAsync("x", this::work);
		await("the request is sent", mayRespond::hasQueuedThreads);
		CompletableFuture<Boolean> wasReleased = result.handle((_, _) -> {
			mayRespond.release();
			return assertDoesNotThrow(() -> isReleased.await(60, TimeUnit.SECONDS));
		});

		result.cancel(true);

		assertTrue(resultOf(wasReleased));
		assertFalse(granted.isDone());
	}

	@Test
	void releaseDoesNotBlockTheThreadThatEndsTheStage() throws InterruptedException {
		FakeNetwork network = new FakeNetwork();
		CompletableFuture<Thread> releasedIn = new CompletableFuture<>();
		network.server = (_, request) -> {
			if (request.method().equals("DELETE")) releasedIn.complete(Thread.currentThread());
			return FakeNetwork.success(request);
		};
		network.client("a").build().withLockAsync("x", this::work);
		await("the client awaits the stage", () -> stage.getNumberOfDependents() > 0);

		stage.complete("shipped");

		assertNotSame(Thread.currentThread(), resultOf(releasedIn));
	}
}
