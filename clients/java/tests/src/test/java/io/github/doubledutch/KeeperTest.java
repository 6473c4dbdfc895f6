package io.github.doubledutch;

import static io.github.doubledutch.KeeperNetwork.TICK;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.github.doubledutch.KeeperNetwork.Sent;
import io.github.doubledutch.transport.Json;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** The keeper's rules in docs/contribute/client-rules.md, in virtual time. The try timeout is 3 s. */
class KeeperTest {
	private static final Map<String, ?> GONE = Map.of("status", 404, "code", "not_held");

	private final KeeperNetwork network = new KeeperNetwork();
	/** A lease that nothing references would be reported in another test's log. */
	private final List<Kept> held = new ArrayList<>();

	private Lease lock(String name, double ttl) {
		Lease lease = network.lock(name, ttl);
		held.add(lease);
		return lease;
	}

	@AfterEach
	void endRenewals() {
		held.forEach(Kept::markReleased);
		network.sent.forEach(sent -> sent.reply().complete(sent.renewed(1)));
	}

	@Test
	void leasesThatAreNearlyDueJoinTheRequestInOrderOfUrgency() throws Exception {
		network.onRenewal = sent -> sent.renewed(15);
		lock("nearly due", 18);
		lock("due", 15);
		lock("later", 27);

		Sent first = network.runUntilRequest(1);

		assertEquals(4.75, first.at(), 0.25 + TICK);
		assertEquals(List.of("due", "nearly due"), first.names());
	}

	@Test
	void onlyTheFirstPauseOfALongLeaseIsShort() throws Exception {
		network.onRenewal = sent -> sent.renewed(90);
		lock("x", 90);

		network.runUntilRequest(2);

		assertEquals(9.5, network.sent.getFirst().at(), 0.5 + TICK);
		assertEquals(28.5, network.gaps()[0], 1.5 + TICK);
	}

	@Test
	void requestsAreSplitAndSentAtOnce() throws Exception {
		for (int i = 0; i < 200; i++) lock(i + "é".repeat(200), 3);

		Sent first = network.runUntilRequest(1);

		assertEquals(3, network.sent.size());
		assertEquals(200, network.sent.stream().flatMap(sent -> sent.names().stream()).distinct().count());
		for (Sent sent : network.sent) {
			assertEquals(first.at(), sent.at());
			assertTrue(Json.write(sent.request().body()).getBytes(UTF_8).length <= KeeperRequest.MAX_BYTES);
		}
	}

	@Test
	void silenceMovesOnAfterEachPatienceAndEndsNoRequest() throws Exception {
		Lease lease = lock("x", 30);

		Sent first = network.runUntilRequest(1);
		network.runUntilRequest(4);
		assertArrayEquals(new double[] {3, 3, 3}, network.gaps(), TICK);
		assertEquals(List.of("a", "b", "a", "b"), network.hosts());
		assertEquals(29.2 - first.at(), first.timeout(), 0.01);
		assertEquals(15, network.sent.get(1).timeout(), "only the oldest request awaits a very slow server");

		network.respond(first, first.renewed(30));
		assertEquals(first.at() + 29.2 - network.now(), lease.remaining().toMillis() / 1000d, 0.01);
	}

	@Test
	void silentRequestIsOverdueForItsShortestLeaseAndOpenForItsLongest() throws Exception {
		lock("long", 30);
		network.runUntil(8);
		lock("short", 3);

		Sent first = network.runUntilRequest(1);
		Sent second = network.runUntilRequest(2);

		assertEquals(List.of("short", "long"), first.names());
		assertEquals(29.2 - first.at(), first.timeout(), 0.01);
		assertEquals(List.of("short"), second.names());
		assertEquals(List.of("a", "b"), network.hosts());
	}

	@Test
	void swallowedRequestDoesNotCostALeaseAtASlowServerLater() throws Exception {
		lock("long", 3600);
		Sent swallowed = network.runUntilRequest(1);
		network.onRenewal = sent -> sent.renewed(3600);
		network.runUntil(30);
		Lease lease = lock("short", 60);
		network.onRenewal = _ -> null;

		Sent slow = network.runUntilRequest(3);
		network.runUntil(slow.at() + 18);
		network.respond(slow, slow.renewed(60));

		assertEquals(slow.at() + 58.9 - network.now(), lease.remaining().toMillis() / 1000d, 0.01);
		SharedServer.await("the swallowed request has ended", swallowed.reply()::isCancelled);
	}

	/** The long lease is sent before the end of its pause, and must not wait for that end again. */
	@Test
	void leaseThatHasJoinedAFailedRequestIsRetriedAtOnce() throws Exception {
		network.onRenewal = _ -> FakeNetwork.problem(503, "overloaded", 0);
		Lease due = lock("due", 24);
		lock("joins", 28.5);
		Sent first = network.runUntilRequest(1);
		due.close();

		Sent second = network.runUntilRequest(2);

		assertEquals(List.of("due", "joins"), first.names());
		assertEquals(List.of("joins"), second.names());
		assertEquals(0.025, second.at() - first.at(), TICK);
	}

	@Test
	void waitDoublesUpToHalfThePatienceAndASuccessResetsIt() throws Exception {
		network.onRenewal = sent -> network.sent.size() == 8 ? sent.renewed(30) : FakeNetwork.page(503);
		lock("x", 30);

		network.runUntilRequest(11);

		double[] gaps = network.gaps();
		assertArrayEquals(new double[] {0.025, 0.05, 0.1, 0.2, 0.4, 0.8, 1.5, 1.5}, Arrays.copyOf(gaps, 8), TICK);
		assertEquals(0.025, gaps[9], TICK);
	}

	@Test
	void requestsThatWereSentTogetherCountAsOneFailure() throws Exception {
		network.onRenewal = _ -> FakeNetwork.page(503);
		for (int i = 0; i < 200; i++) lock(i + "x".repeat(400), 3);

		Sent second = network.runUntilRequest(4);
		Sent third = network.runUntilRequest(7);

		assertEquals(0.05, third.at() - second.at(), TICK);
	}

	@ParameterizedTest
	@CsvSource({"404, not_held, 1, true", "404, not_found, 1, true", "503, overloaded, 0, false"})
	void failedRequestEndsNoLease(int status, String code, int warnings, boolean dropsConnections) throws Exception {
		network.onRenewal = _ -> FakeNetwork.problem(status, code, 0);
		List<Lease> leases = List.of(lock("x", 30), lock("y", 30));

		try (CapturedLog log = new CapturedLog()) {
			network.runUntilRequest(4);
			String warning = ":7042; every server and proxy must accept POST /v1/renew";
			SharedServer.await("it is logged", () -> log.containing(warning).size() >= warnings);
			assertEquals(warnings, log.containing(warning).size());
		}

		leases.forEach(Lease::check);
		assertEquals(List.of("a", "b", "a", "b"), network.hosts());
		assertEquals(dropsConnections ? network.hosts() : List.of(), network.dropped);
		network.runUntil(30);
		for (Lease lease : leases) {
			assertTrue(assertThrows(LeaseLostException.class, lease::check).getMessage().contains(code));
		}
	}

	@ParameterizedTest
	@CsvSource({"403, forbidden, 0", "409, code_of_a_newer_server, 0", "200, '', 0", "202, '', 30"})
	void otherResultIsDueInHalfThePatience(int status, String code, int expiresIn) throws Exception {
		network.onRenewal = sent -> sent.results(_ -> Map.of("status", status, "code", code, "expires_in", expiresIn));
		Lease lease = lock("x", 30);
		lock("y", 30);

		assertEquals(2, network.runUntilRequest(2).names().size());

		assertArrayEquals(new double[] {1.5}, network.gaps(), TICK);
		assertEquals(29.2 - network.now(), lease.remaining().toMillis() / 1000d, 0.01);
	}

	@Test
	void lateResultEndsOnlyItsOwnLease() throws Exception {
		Lease broken = lock("broken", 30);
		Lease released = lock("released", 30);
		Lease healthy = lock("healthy", 30);
		Sent first = network.runUntilRequest(1);
		network.runUntilRequest(2);
		released.close();

		network.respond(first, first.results(name -> name.equals("healthy") ? Map.of("status", 200, "expires_in", 30) : GONE));

		assertFalse(broken.isHeld());
		assertTrue(assertThrows(LeaseLostException.class, released::check).getMessage().endsWith("was released"));
		healthy.check();
		assertEquals(List.of("healthy"), network.runUntilRequest(3).names());
	}

	@Test
	void lateResultKeepsANewerRequestToRelease() throws Exception {
		Lease lease = lock("x", 30);
		Sent slow = network.runUntilRequest(1);
		Sent second = network.runUntilRequest(2);
		Map<String, ?> ask = Map.of("since", "2027-01-01T00:00:00Z");
		network.respond(second, second.results(_ -> Map.of("status", 200, "expires_in", 30, "asked", ask)));

		network.respond(slow, slow.renewed(30));

		CountDownLatch isAsked = new CountDownLatch(1);
		lease.onAsked(_ -> isAsked.countDown());
		SharedServer.await(isAsked);
	}

	@Test
	void resultDuringAHandoverIsNoLoss() throws Exception {
		Lease lease = lock("x", 30);
		Sent renewal = network.runUntilRequest(1);
		network.others = (_, request) -> {
			network.respond(renewal, renewal.results(_ -> GONE));
			return KeeperNetwork.grant(request);
		};

		lease.handOver("successor");

		assertTrue(assertThrows(LeaseLostException.class, lease::check).getMessage().endsWith("was released"));
	}

	@Test
	void keeperStaysAtANodeThatHasRenewedSinceTheSilentRequest() throws Exception {
		lock("first", 24);
		lock("gone", 24);
		network.runUntil(3);
		lock("second", 21);
		Sent answered = network.runUntilRequest(1);
		network.runUntil(network.runUntilRequest(2).at() + 0.1);
		network.respond(answered, answered.results(name -> name.equals("gone") ? GONE : Map.of("status", 200, "expires_in", 24)));

		network.runUntilRequest(3);

		assertEquals(List.of("a", "a", "a"), network.hosts());
		assertEquals(3, network.gaps()[1], TICK, "the progress of another round does not restart the patience");
	}

	@Test
	void lateResponseDoesNotBringTheKeeperBack() throws Exception {
		network.onRenewal = sent -> sent.server().host().equals("b") ? sent.renewed(30) : null;
		lock("x", 30);
		Sent slow = network.runUntilRequest(1);
		network.runUntilRequest(2);
		network.respond(slow, slow.renewed(30));

		network.runUntilRequest(3);

		assertEquals(List.of("a", "b", "b"), network.hosts());
	}

	/** Each round has five requests. The last two numbers bound when the leases of the fifth are sent again. */
	@ParameterizedTest
	@CsvSource({
		"a slow node, 30, 2 4 6 8 8.5, 9, 10",
		"a dead connection, 30, 1 1 2 2, 5, 5",
		"a node that freezes, 30, 2, 5, 5",
		"a deadline that nears, 12, 1 2.8, 3.2, 3.9",
		"a short lease, 6, 0.5, 0.8, 1"})
	void progressOfARoundRestartsThePatience(String what, double ttl, String responses, double earliest, double latest)
			throws Exception {
		for (int i = 0; i < 320; i++) lock("%0400d".formatted(i), ttl);
		Sent last = network.runUntilRequest(5);

		String[] delays = responses.split(" ");
		for (int i = 0; i < delays.length; i++) {
			network.runUntil(last.at() + Double.parseDouble(delays[i]));
			network.respond(network.sent.get(i), network.sent.get(i).renewed(ttl));
		}

		int count = 6;
		while (!network.runUntilRequest(count).names().contains(last.names().getFirst())) count++;
		double delay = network.sent.get(count - 1).at() - last.at();
		assertTrue(delay >= earliest && delay <= latest + TICK, what + ": sent again after " + delay + " s");
	}

	@Test
	void requestsBesideTooManyOfEarlierRoundsEndWithTheirPatience() throws Exception {
		for (int i = 0; i < 80 * (Keeper.MAX_OPEN_REQUESTS + 1); i++) lock(i + "x".repeat(400), 0.6);

		Sent first = network.runUntilRequest(1);
		int roundSize = network.sent.size();
		network.runUntilRequest(2 * roundSize);

		assertTrue(roundSize > Keeper.MAX_OPEN_REQUESTS);
		for (Sent sent : network.sent) assertEquals(sent.at() == first.at() ? 3 : 0.05, sent.timeout(), 0.05);
	}

	@Test
	void shorterTtlEndsTheWaitForAnEarlierRequest() throws Exception {
		Lease lease = lock("x", 30);
		Sent first = network.runUntilRequest(1);

		lease.renew(Duration.ofMillis(1500));

		Sent second = network.runUntilRequest(2);
		assertEquals(0.475, second.at() - first.at(), 0.025 + TICK);
		network.respond(second, second.renewed(30)); // it may have overtaken the change
		assertTrue(lease.remaining().toMillis() < 1500);
	}

	/** The thread that has acquired the short lease is held up just after it has scheduled a step. */
	@Test
	void stepThatOvertakesItsSchedulingIsNotTheLast() {
		network.onRenewal = sent -> sent.renewed(30);
		List<Runnable> scheduled = new ArrayList<>();
		AtomicInteger steps = new AtomicInteger();
		Keeper keeper = new Keeper(network.context.api(), network, (_, step) -> {
			if (steps.incrementAndGet() == 2) {
				assertDoesNotThrow(() -> network.runUntilRequest(1));
				step.run();
			} else {
				scheduled.add(step);
			}
			return () -> scheduled.remove(step);
		});

		keeper.update(lock("long", 30).renewer);
		keeper.update(lock("short", 2.4).renewer); // due before the first step, and next after it

		for (int i = 0; i < 3; i++) {
			assertEquals(1, scheduled.size());
			scheduled.removeFirst().run();
		}
	}

	@Test
	void failedStepIsLoggedAndIsNotTheLast() throws Exception {
		HookedClock clock = new HookedClock(network);
		List<Runnable> scheduled = new ArrayList<>();
		Keeper keeper = new Keeper(network.context.api(), clock, (_, step) -> {
			scheduled.add(step);
			return () -> {};
		});
		keeper.update(lock("x", 30).renewer);
		clock.hook.set(() -> {
			clock.hook.remove();
			throw new NoClassDefFoundError("undeployed");
		});

		try (CapturedLog log = new CapturedLog()) {
			scheduled.removeFirst().run();

			assertEquals(1, scheduled.size());
			SharedServer.await("it is logged", () -> !log.containing("NoClassDefFoundError: undeployed").isEmpty());
		}
	}

	/** The clock jumps by 1.7 s, in which the timer is paused. The lease then has 0.2 s left. */
	@Test
	void suspendDoesNotDelayTheCheckOfADeadline() throws Exception {
		List<Double> delays = new ArrayList<>();
		ClientContext shared = network.context;
		Keeper keeper = new Keeper(shared.api(), network, (delay, _) -> {
			delays.add(delay);
			return () -> {};
		});
		ClientContext context = new ClientContext(shared.settings(), shared.api(), shared.clusterIdCheck(), keeper,
				shared.leases(), shared.jobs(), network);
		new LockRequest(context, null, "x").ttl(Duration.ofSeconds(5)).withoutRenewal().lock();
		network.runUntil(2.8);
		long start = System.nanoTime();
		keeper.step();

		network.runUntil(4.5);
		delays.clear();
		keeper.step();

		boolean hasTimerKeptUp = System.nanoTime() - start > 1.6e9; // on a very slow machine
		assertTrue(hasTimerKeptUp || delays.stream().anyMatch(delay -> delay < 0.21), "delays: " + delays);
	}

	@Test
	void leaseWithoutRenewalIsOnlyWatched() throws Exception {
		Lease lease = new LockRequest(network.context, null, "x").ttl(Duration.ofSeconds(5)).withoutRenewal().lock();
		CountDownLatch told = new CountDownLatch(1);
		lease.onLost(_ -> told.countDown());

		network.runUntil(5);

		SharedServer.await(told);
		assertEquals(List.of(), network.sent);
	}

	/** Runs work that outlasts the expiry of its claim, which has a TTL of 6 s, and ignores the interrupt. */
	private void outliveClaim(Duration maxHold, Work.WithClaim<InterruptedException> afterExpiry) {
		TaskRequest task = new TaskRequest(network.context, "t").ttl(Duration.ofSeconds(6)).maxHold(maxHold);
		network.onRenewal = _ -> FakeNetwork.page(503);
		assertThrows(LeaseLostException.class, () -> task.once(claim -> {
			// In another thread, which the loss does not interrupt.
			return Background.runUninterruptibly(() -> {
				network.runUntil(20);
				network.onRenewal = sent -> sent.renewed(6);
				network.sent.clear();
				afterExpiry.run(claim);
				return claim.isHeld();
			});
		}));
	}

	@Test
	void expiredClaimIsRenewedOnlyWhileItsWorkRuns() throws Exception {
		CompletableFuture<Boolean> isHeld = new CompletableFuture<>();
		outliveClaim(Duration.ofDays(1), claim -> {
			network.runUntilRequest(3);
			isHeld.complete(claim.isHeld());
		});
		network.runUntil(40);

		assertArrayEquals(new double[] {1.9, 1.9}, network.gaps(), 0.1 + TICK);
		assertFalse(isHeld.getNow(true));
	}

	@Test
	void renewalsOfAnExpiredClaimEndWhenTheServerSaysSo() {
		outliveClaim(Duration.ofDays(1), _ -> {
			network.onRenewal = sent -> sent.results(_ -> Map.of("status", 409, "code", "not_claimant"));
			network.runUntil(30);
		});

		assertEquals(1, network.sent.size());
	}

	@Test
	void renewalsOfAnExpiredClaimEndAtTheMaximumHoldingTime() {
		outliveClaim(Duration.ofSeconds(25), _ -> network.runUntil(40));

		assertEquals(24, network.sent.getLast().at(), 1);
	}

	@Test
	void slowChecksOfSessionsAreLimitedAndDelayNoRenewal() throws Exception {
		AtomicInteger checks = new AtomicInteger();
		Semaphore endsCheck = new Semaphore(0);
		for (int i = 0; i < 12; i++) {
			Session session = Session.open(network.context, Duration.ofSeconds(30), Double.POSITIVE_INFINITY);
			held.add(session);
			session.renewer.sessionCheck.set(() -> {
				checks.incrementAndGet();
				endsCheck.acquireUninterruptibly();
			});
		}
		lock("gone", 30);
		network.onRenewal = sent -> sent.results(name -> name.equals("gone") ? GONE : Map.of("status", 200, "expires_in", 30));

		try {
			network.runUntilRequest(1);
			SharedServer.await("the checks have begun", () -> checks.get() >= KeeperRequest.MAX_CHECKS);
			network.runUntil(15);
			assertEquals(KeeperRequest.MAX_CHECKS, checks.get());
			assertEquals(12, network.runUntilRequest(2).names().size());
		} finally {
			endsCheck.release(24);
		}
	}
}
