package io.github.doubledutch;

import static io.github.doubledutch.SharedServer.await;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.github.doubledutch.transport.CrowdedNetwork;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/**
 * How the JVM's shutdown treats calls in the connection queue, in virtual time. The tests play the
 * shutdown hook, whose list of resources all clients in this JVM share.
 */
class BurstShutdownTest {
	/** The servers and the clock. It sees a request only once that has left the queue. */
	private final FakeNetwork network = new FakeNetwork();
	/** The connection queue in front of the host "crowded". A burst fills it from the start. */
	private final CrowdedNetwork crowded = new CrowdedNetwork(network, network);

	@AfterEach
	void endBurst() {
		crowded.endBurst();
	}

	private DoubleDutch.Builder client(String addresses) {
		return network.client(addresses).transport(crowded);
	}

	/** Returns how many releases and reports would hold up the shutdown. */
	static long countUnsent() {
		return ShutdownHook.snapshot().stream().filter(Unsent.class::isInstance).count();
	}

	/** The shutdown sends a poll of its own for each waiter, which the server could grant to nobody. */
	@Test
	void acquireThatIsInterruptedDuringTheShutdownLeavesNothing() throws InterruptedException {
		network.backgroundSleepsAreFree = true;
		DoubleDutch dd = client("https://crowded").build();
		List<ShutdownHook.Resource> others = ShutdownHook.snapshot();
		Caller caller = Caller.expecting(InterruptedCallException.class, () -> dd.lock("x"));
		await(crowded.backgroundIsQueued);
		Acquisition waiter = ShutdownHook.snapshot().stream()
				.filter(resource -> resource instanceof Acquisition && !others.contains(resource))
				.map(Acquisition.class::cast).findFirst().orElseThrow();
		CompletableFuture<Void> shutdown = Background.start(() -> {
			waiter.onShutdown();
			return null;
		}, _ -> {});
		await("the shutdown polls", () -> crowded.lanes.size() == 2);

		caller.interrupt();

		await("the caller and the shutdown release", () -> countUnsent() == 2 || shutdown.isDone());
		assertFalse(shutdown.isDone(), "the JVM could halt before the release is sent");
		crowded.endBurst();
		shutdown.join();
		await("the caller and the shutdown have released the lock key", () -> network.requests.size() == 2);
		assertEquals(List.of("DELETE /v1/holds", "DELETE /v1/holds"), network.routes(), "neither poll is sent");
		await("the release has ended", () -> countUnsent() == 0);
	}

	@Test
	void queuedReleaseOutlastsAnInterruptAndACloseAndHoldsUpTheShutdown() throws InterruptedException {
		crowded.endBurst();
		DoubleDutch dd = client("https://crowded").build();
		Lease lease = dd.lock("x");
		crowded.startBurst();
		Caller holder = Caller.start(lease::close);
		await(crowded.backgroundIsQueued);
		List<ShutdownHook.Resource> awaited = ShutdownHook.snapshot().stream().filter(Unsent.class::isInstance).toList();

		holder.interrupt();
		dd.close();
		await("the release is repeated in the background", () -> crowded.lanes.size() == 3);
		assertEquals(1, awaited.size());
		assertTrue(ShutdownHook.snapshot().containsAll(awaited), "a shutdown that has begun would no longer wait");

		crowded.endBurst();
		holder.join();
		assertEquals(List.of("POST /v1/locks/x", "DELETE /v1/locks/x"), network.routes());
		assertEquals(0, countUnsent());
	}

	@Test
	void cleanupOfAnUnsentReleaseBlocksUntilItsCallEnds() throws InterruptedException {
		Unsent unsent = new Unsent(Routes.release("key"));
		Thread.currentThread().interrupt();
		assertThrows(InterruptedException.class, () -> unsent.onShutdown());

		unsent.close();
		unsent.onShutdown();
	}

	/** There are five. One ends in each second of the shutdown, until {@code ending} have. */
	@ParameterizedTest
	@CsvSource({"0, 1", "3, 4", "5, 5"})
	void shutdownWaitsWhileUnsentReleasesBecomeFewer(int ending, int seconds) {
		List<Unsent> unsent = Stream.generate(() -> new Unsent(Routes.release("key"))).limit(5).toList();
		int[] waited = {0};
		CompletableFuture<Void> cleanup = new CompletableFuture<>() {
			@Override
			public Void get(long timeout, TimeUnit unit) throws TimeoutException {
				if (waited[0] < ending) unsent.get(waited[0]).close();
				waited[0] += (int) unit.toSeconds(timeout);
				throw new TimeoutException();
			}
		};

		assertThrows(TimeoutException.class, () -> ShutdownHook.await(cleanup, List.copyOf(unsent)));

		assertEquals(seconds, waited[0]);
	}

	/** The release gets its connection in the first second, and never a response. */
	@Test
	void shutdownWaitsWhileUnsentReleasesGetConnections() throws InterruptedException {
		CountDownLatch received = new CountDownLatch(1);
		CountDownLatch testIsOver = new CountDownLatch(1);
		network.server = (server, request) -> {
			received.countDown();
			testIsOver.await();
			return FakeNetwork.success(request);
		};
		Caller holder = Caller.start(() -> client("https://crowded").build().release(DoubleDutch.newKey()));
		await(crowded.backgroundIsQueued);
		int[] waited = {0};
		CompletableFuture<Void> cleanup = new CompletableFuture<>() {
			@Override
			public Void get(long timeout, TimeUnit unit) throws InterruptedException, TimeoutException {
				crowded.endBurst();
				await(received);
				waited[0] += (int) unit.toSeconds(timeout);
				throw new TimeoutException();
			}
		};

		assertThrows(TimeoutException.class, () -> ShutdownHook.await(cleanup, ShutdownHook.snapshot()));

		testIsOver.countDown();
		holder.join();
		assertEquals(2, waited[0]);
	}
}
