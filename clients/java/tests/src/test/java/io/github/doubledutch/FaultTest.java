package io.github.doubledutch;

import static io.github.doubledutch.SharedServer.resultOf;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.github.doubledutch.ddtest.Call;
import io.github.doubledutch.ddtest.Fault;
import io.github.doubledutch.ddtest.TestServer;
import io.github.doubledutch.ddtest.WithServer;
import io.github.doubledutch.transport.HttpTransport;
import io.github.doubledutch.transport.JsonObject;
import io.github.doubledutch.transport.Proxies;
import io.github.doubledutch.transport.Reply;
import io.github.doubledutch.transport.Request;
import io.github.doubledutch.transport.Transport;
import io.github.doubledutch.values.Addresses;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse.BodyHandlers;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** The client's behaviour under network faults and server restarts. */
@ExtendWith(WithServer.class)
class FaultTest {
	private static DoubleDutch connect(TestServer server) {
		return SharedServer.builder(server).tryTimeout(Duration.ofSeconds(1)).build();
	}

	@Test
	void singleFaultsAreRetriedIdempotently(TestServer server) throws Exception {
		DoubleDutch dd = connect(server);

		lockAndRelease(server, dd, "lost response", server.next(Call.ACQUIRE).loseAnswer());
		lockAndRelease(server, dd, "lost response to the release", server.next(Call.RELEASE).loseAnswer());
		lockAndRelease(server, dd, "swallowed", server.next(Call.ACQUIRE).swallowAnswer());
		lockAndRelease(server, dd, "twice", server.next(Call.ACQUIRE).twice());
		lockAndRelease(server, dd, "refused", server.next(Call.ACQUIRE).refuse(503, "unavailable"));
		lockAndRelease(server, dd, "echo", server.next(Call.ACQUIRE).echo(Duration.ofMillis(50)));
		lockAndRelease(server, dd, "late", server.next(Call.ACQUIRE).late(Duration.ofMillis(200)));

		assertEquals(List.of(), server.holders("echo"), "the replay must not acquire the lock again");
	}

	private static void lockAndRelease(TestServer server, DoubleDutch dd, String name, Fault fault)
			throws InterruptedException {
		try (Lease lease = dd.tryLock(name, Duration.ofMinutes(1)).orElseThrow()) {
			assertEquals(List.of(lease.token()), server.holders(name).stream().map(Holder::token).toList(), name);
		}

		fault.await();
		assertEquals(List.of(), server.holders(name), name);
	}

	@Test
	void acquireThatArrivesAfterItsRetryAndTheReleaseIsRejected(TestServer server) throws Exception {
		Transport network = new HttpTransport(60, null, new Proxies(Map.of()), Background::run, Background.SCHEDULER);
		CompletableFuture<Request> heldBack = new CompletableFuture<>();
		Transport holdsBackTheFirstAcquire = (to, request, timeout) -> {
			boolean isFirst = request.path().equals("/v1/locks/late") && heldBack.complete(request);
			return isFirst ? new Reply.Failed("no response in time", true, false) : network.send(to, request, timeout);
		};
		SharedServer.builder(server).transport(holdsBackTheFirstAcquire).build().lock("late").close();

		Reply reply = network.send(Addresses.read(server.url()).getFirst(), resultOf(heldBack), 60);

		assertEquals("key_spent", JsonObject.read(assertInstanceOf(Reply.Received.class, reply).text()).text("code"));
		assertEquals(List.of(), server.holders("late"));
	}

	/** In the first case, the repeated release finds no lease, and that is no loss. */
	@ParameterizedTest
	@ValueSource(booleans = {true, false})
	void releaseThatIsInterruptedInFlightIsRepeated(boolean hasApplied, TestServer server) throws Exception {
		Lease lease = SharedServer.builder(server).tryTimeout(Duration.ofMinutes(1)).build().lock("interrupted");
		Fault fault = hasApplied ? server.next(Call.RELEASE).swallowAnswer() : server.next(Call.RELEASE).swallow();
		FutureTask<Boolean> staysInterrupted = new FutureTask<>(() -> {
			lease.close();
			return Thread.interrupted();
		});

		Thread holder = Thread.ofPlatform().start(staysInterrupted);
		fault.await();
		holder.interrupt();

		assertTrue(resultOf(staysInterrupted));
		assertEquals(List.of(), server.holders("interrupted"));
	}

	/** The common pool is in this state once 256 of its tasks wait for locks. */
	@Test
	void releaseIsSentFromAForkJoinPoolThatCannotGrow(TestServer server) throws Exception {
		Lease lease = connect(server).lock("full pool");
		FutureTask<Void> release = new FutureTask<>(lease::close, null);

		int threads = 1;
		try (ForkJoinPool full = new ForkJoinPool(threads, ForkJoinPool.defaultForkJoinWorkerThreadFactory,
				null, false, threads, threads, threads, null, 1, TimeUnit.MINUTES)) {
			full.execute(release);
			resultOf(release);
		}

		assertEquals(List.of(), server.holders("full pool"));
	}

	@Test
	void acquireWithUnknownOutcomeIsRolledBack(TestServer server) throws Exception {
		DoubleDutch dd = SharedServer.builder(server).tryTimeout(Duration.ofSeconds(3)).retryTimeout(Duration.ofSeconds(3)).build();
		Fault fault = server.every(Call.ACQUIRE).swallowAnswer();
		assertThrows(UnknownOutcomeException.class, () -> dd.lock("unknown"));
		fault.await(); // the server has executed an attempt
		fault.stop();
		SharedServer.await("the lock is free", () -> server.holders("unknown").isEmpty());
	}

	@Test
	void rejectedUsageReportStillReleases(TestServer server) {
		DoubleDutch dd = connect(server);
		Lease lease = dd.request("rate").slots(10).per(Duration.ofHours(1)).lock();
		lease.used(1);
		Fault rejection = server.next(Call.RELEASE).refuse(400, "invalid_parameter");
		lease.close();
		assertEquals(1, rejection.count());
		assertFalse(dd.verify("rate", lease.token()));

		Lease other = dd.lock("long");
		assertThrows(RefusedException.class, () -> other.closeLater(Duration.ofDays(9999)));
	}

	@Test
	void closeLaterReleasesAStoppingLease(TestServer server) throws Exception {
		DoubleDutch dd = DoubleDutch.connect(server.url());
		Lease lease = dd.request("stopping").ttl(Duration.ofHours(1)).lock();
		URI holders = URI.create(server.url() + "/v1/locks/stopping/holders?reason=test");
		HttpClient.newHttpClient()
				.send(HttpRequest.newBuilder(holders).DELETE().build(), BodyHandlers.discarding());
		assertTrue(dd.show("stopping").held());

		assertThrows(LeaseLostException.class, () -> lease.closeLater(Duration.ofSeconds(1)));
		assertFalse(dd.show("stopping").held());
	}

	@Test
	void breakHoldEndsAllLeasesAtOnce(TestServer server) {
		DoubleDutch dd = DoubleDutch.connect(server.url());
		Lease first = dd.request("readers").shared().lock();
		Lease second = dd.request("readers").shared().lock();

		server.breakHold("readers", "test");
		assertFalse(dd.show("readers").held());
		assertThrows(LeaseLostException.class, first::close);
		assertThrows(LeaseLostException.class, second::close);
	}

	@Test
	void partitionedClientReportsTheLossFirst(TestServer server) throws Exception {
		for (int margin = 4; !partition(server, Duration.ofSeconds(margin)); margin *= 2) {
			assertTrue(margin < 32, "the machine stalls for too long");
		}
	}

	/**
	 * Returns false if stalls of the machine have spoiled the trial. The margin is the time that it
	 * has for reading the holders.
	 */
	private static boolean partition(TestServer server, Duration margin) throws InterruptedException {
		String name = "silence " + margin;
		Lease lease = DoubleDutch.builder(server.url()).margin(margin).build().request(name)
				.ttl(margin.multipliedBy(9).dividedBy(4)).lock();
		CompletableFuture<Boolean> isStillHeld = new CompletableFuture<>();
		lease.onLost(reason -> isStillHeld.complete(server.holders(name).stream()
				.anyMatch(holder -> holder.token() == lease.token())));
		server.hang();
		Duration longestStall = longestStallUntil(isStillHeld);
		assertFalse(lease.isHeld());
		server.resume();
		assertThrows(LeaseLostException.class, lease::close);
		assertTrue(isStillHeld.join() || longestStall.compareTo(margin.dividedBy(2)) > 0,
				"the client must report the loss before the lease expires on the server");
		return isStillHeld.join();
	}

	private static Duration longestStallUntil(CompletableFuture<?> end) throws InterruptedException {
		long[] last = {System.nanoTime()};
		long[] longest = {0};
		SharedServer.await("the loss is reported", () -> {
			long now = System.nanoTime();
			longest[0] = Math.max(longest[0], now - last[0]);
			last[0] = now;
			return end.isDone();
		});
		return Duration.ofNanos(longest[0]);
	}

	@Test
	void queueOrderSurvivesARestart(TestServer server) {
		DoubleDutch dd = connect(server);
		Lease lease = dd.lock("restart");
		CompletableFuture<Lease> first = SharedServer.lockInBackground(dd.request("restart"));
		server.awaitWaiters("restart", 1);
		CompletableFuture<Lease> second = SharedServer.lockInBackground(dd.request("restart"));
		server.awaitWaiters("restart", 2);
		server.restart();
		lease.close();
		Lease next = resultOf(first);
		assertFalse(second.isDone());
		next.close();
		resultOf(second).close();
	}

	@Test
	void faultsMatchLocksThatAreNamedLikeRoutes(TestServer server) {
		DoubleDutch dd = connect(server);
		Fault renewal = server.next(Call.RENEW).refuse(400, "invalid_request");
		dd.lock("renew").close();
		assertEquals(0, renewal.count());
		server.next(Call.ACQUIRE).refuse(400, "invalid_request");
		assertThrows(RefusedException.class, () -> dd.lock("events"));
	}
}
