package io.github.doubledutch;

import static io.github.doubledutch.SharedServer.await;
import static io.github.doubledutch.SharedServer.resultOf;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertLinesMatch;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.github.doubledutch.transport.Reply;
import io.github.doubledutch.transport.Request;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.LockSupport;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

/** What {@code lead} does with Java's interrupts and threads, in virtual time. The conformance suite has the rest. */
@Timeout(60)
class LeadTest {
	private static final Problem BROKEN = new Problem(409, "broken", "force-released", "", Map.of());

	private final FakeNetwork network = new FakeNetwork();
	private final SteppedClock clock = new SteppedClock();
	private final CapturedLog log = new CapturedLog();
	/** Its retry timeout must not apply to the first campaign. */
	private final DoubleDutch dd = network.client("a").clock(clock).retryTimeout(Duration.ofHours(1)).build();

	private final CompletableFuture<Lease> leading = new CompletableFuture<>();
	/** Whether the stop signal had been given when the work was interrupted. */
	private final CompletableFuture<Boolean> hadStopSignal = new CompletableFuture<>();
	private volatile FakeNetwork.Server onCampaign = (_, request) -> FakeNetwork.success(request);

	@BeforeEach
	void serve() {
		network.server = (to, request) -> isCampaign(request) ? onCampaign.handle(to, request) : FakeNetwork.success(request);
	}

	@AfterEach
	void stopJobs() {
		dd.close();
		log.close();
	}

	private static boolean isCampaign(Request request) {
		return request.headers().containsKey("Lock-Election");
	}

	private long releases() {
		return network.requests.stream().filter(request -> request.method().equals("DELETE")).count();
	}

	/** Work that ignores its stop signal, and wraps the interrupt that ends it. */
	private void blockUntilInterrupted(Lease lease, CountDownLatch stop) {
		leading.complete(lease);
		try {
			new CountDownLatch(1).await();
		} catch (InterruptedException e) {
			hadStopSignal.complete(stop.getCount() == 0);
			Thread.currentThread().interrupt();
			throw new IllegalStateException(e);
		}
	}

	@Test
	void lossInterruptsTheWorkAndTheJobCampaignsAgainWithANewKey() throws Exception {
		dd.lead("lost leader", "", this::blockUntilInterrupted);

		resultOf(leading).lose(BROKEN);

		assertTrue(resultOf(hadStopSignal));
		clock.advance(2.4, 1);
		assertEquals(List.of("POST /v1/locks/lost%20leader", "DELETE /v1/locks/lost%20leader"), network.routes());
		clock.jump(2.6);
		await("it campaigns again", () -> network.requests.size() == 3);
		assertNotEquals(leading.join().key(), network.requests.getLast().body().get("key"));
		await("the loss is logged", () -> !log.containing("lost leader").isEmpty());
		assertLinesMatch(List.of("the lease on .* is lost: force-released.*"), log.containing("lost leader"));
	}

	@ParameterizedTest
	@ValueSource(booleans = {true, false})
	void interruptedWorkLeavesItsLeaseToExpire(boolean closesClient) throws Exception {
		Job job = dd.lead("aborted leader", "", this::blockUntilInterrupted);
		Lease lease = resultOf(leading);

		if (closesClient) {
			dd.close();
		} else {
			Thread.currentThread().interrupt();
			job.close();
			assertTrue(Thread.interrupted());
		}

		assertTrue(resultOf(hadStopSignal));
		job.close();
		assertFalse(lease.renewer.needsKeeper(clock.now()));
		assertEquals(0, releases());
		assertEquals(List.of(), log.containing("aborted leader"));
	}

	@Test
	void applicationsOwnInterruptLeavesTheLeaseToExpireButNotTheJob() throws Exception {
		AtomicInteger terms = new AtomicInteger();
		dd.lead("interrupted leader", "", (lease, stop) -> {
			if (terms.incrementAndGet() == 1) Thread.currentThread().interrupt();
			stop.await();
		});

		clock.advance(0, 1);
		assertEquals(0, releases());
		assertLinesMatch(List.of(".* has failed: java.lang.InterruptedException.*"), log.containing("interrupted leader"));
		clock.jump(5);
		await("it leads again", () -> terms.get() == 2);
	}

	@Test
	void errorGivesTheStopSignalBeforeTheRelease() throws Exception {
		CompletableFuture<CountDownLatch> signal = new CompletableFuture<>();
		network.server = (_, request) -> {
			if (!isCampaign(request)) hadStopSignal.complete(signal.join().getCount() == 0);
			return FakeNetwork.success(request);
		};

		dd.lead("failed leader", "", (_, stop) -> {
			signal.complete(stop);
			throw new StackOverflowError("boom");
		});

		assertTrue(resultOf(hadStopSignal));
		assertLinesMatch(List.of(".* has failed: java.lang.StackOverflowError: boom.*"), log.containing("failed leader"));
	}

	/** Otherwise the job would queue for ever behind its own lease, under which no work runs. */
	@ParameterizedTest
	@ValueSource(booleans = {true, false})
	void fullHeapAfterTheWorkEndsTheRenewals(boolean fillsDuringLog) throws Exception {
		HookedClock hooked = new HookedClock(clock);
		AtomicBoolean isHeapFull = new AtomicBoolean(true);
		Runnable fillHeap = () -> hooked.hook.set(() -> {
			if (isHeapFull.get()) throw new OutOfMemoryError("Java heap space");
		});
		CompletableFuture<CountDownLatch> signal = new CompletableFuture<>();

		try (DoubleDutch client = network.client("a").clock(hooked).build()) {
			client.lead("e", "", (lease, stop) -> {
				leading.complete(lease);
				signal.complete(stop);
				if (!fillsDuringLog) fillHeap.run();
				throw new IllegalStateException() {
					@Override
					public String getMessage() {
						fillHeap.run();
						return "boom";
					}
				};
			});

			await(resultOf(signal));
			assertFalse(leading.join().renewer.needsKeeper(clock.now()));
		} finally {
			isHeapFull.set(false);
		}
	}

	@Test
	void fullHeapDoesNotMakeInterruptedWorkResign() throws Exception {
		Job job = dd.lead("e", "", (lease, _) -> {
			leading.complete(lease);
			assertThrows(InterruptedException.class, new CountDownLatch(1)::await);
			throw new IllegalStateException() {
				@Override
				public synchronized Throwable getCause() {
					throw new OutOfMemoryError("Java heap space");
				}
			};
		});
		resultOf(leading);

		dd.close();
		job.close();

		assertEquals(0, releases());
	}

	/** A job can be closed after its term has begun, and before its work is called. */
	@ParameterizedTest
	@ValueSource(booleans = {true, false})
	void slowStopIsLogged(boolean stopsBeforeTheCall) throws Exception {
		List<Runnable> warnings = new ArrayList<>();
		ClientContext context = network.client("a").context();
		Job job = new Job(context, "slow leader", _ -> null);
		LeaderTerm term = new LeaderTerm(job, new LockRequest(context, null, "e").lock(), (_, warning) -> {
			warnings.add(warning);
			return () -> warnings.remove(warning);
		});
		if (stopsBeforeTheCall) term.signalStop();
		AtomicInteger scheduled = new AtomicInteger();

		term.serve((_, _) -> {
			term.signalStop();
			term.signalStop();
			scheduled.set(warnings.size());
			warnings.forEach(Runnable::run);
		});

		assertEquals(1, scheduled.get());
		assertEquals(List.of(), warnings);
		await("it is logged", () -> !log.containing("slow leader\" was told to stop 10 s ago").isEmpty());
	}

	@Test
	void workMayCloseItsOwnJob() throws Exception {
		CompletableFuture<Job> job = new CompletableFuture<>();
		job.complete(dd.lead("e", "", (_, stop) -> {
			job.join().close();
			hadStopSignal.complete(stop.getCount() == 0);
		}));

		assertTrue(resultOf(hadStopSignal));
		job.join().close();
		assertEquals(1, releases());
	}

	/** Starts a standby, and returns when its long poll is open. An interrupt of that poll gets this reply. */
	private Job standby(FakeNetwork.Server afterInterrupt) throws InterruptedException {
		CountDownLatch isPolling = new CountDownLatch(1);
		onCampaign = (to, request) -> {
			if (!request.body().containsKey("wait")) return FakeNetwork.problem(409, "held", 0);

			isPolling.countDown();
			assertThrows(InterruptedException.class, new CountDownLatch(1)::await);
			return afterInterrupt.handle(to, request);
		};

		Job job = dd.lead("e", "", this::blockUntilInterrupted);
		await(isPolling);
		return job;
	}

	/** The JVM may halt right afterwards. */
	@Test
	void standbyHasLeftTheQueueWhenCloseReturns() throws Exception {
		Job job = standby((_, _) -> {
			throw new InterruptedException();
		});
		CompletableFuture<Thread> releasedIn = new CompletableFuture<>();
		network.server = (_, request) -> {
			releasedIn.complete(Thread.currentThread());
			return FakeNetwork.success(request);
		};

		job.close();

		assertEquals("doubledutch-job-e", resultOf(releasedIn).getName());
	}

	@Test
	void grantThatRacesWithTheStopIsReleasedWithoutACall() throws Exception {
		Job job = standby((_, request) -> {
			Thread.currentThread().interrupt();
			return FakeNetwork.success(request);
		});

		job.close();

		assertFalse(leading.isDone());
		assertEquals(1, releases());
	}

	@Test
	void outageAtTheStartIsLoggedWithItsEnd() throws Exception {
		onCampaign = (_, _) -> new Reply.Failed("connection refused", false, false);
		dd.lead("e", "", this::blockUntilInterrupted);
		clock.advance(20, 1);

		onCampaign = (_, request) -> FakeNetwork.success(request);
		clock.jump(5);

		resultOf(leading);
		assertLinesMatch(List.of("cannot run jobs.*connection refused", "can run jobs again"), log.containing(" jobs"));
	}

	@ParameterizedTest
	@CsvSource({"503, unavailable, cannot run jobs", "403, forbidden, cannot run job \"e\""})
	void queuedStandbyFailsAfterTheRetryTimeoutAndKeepsItsKey(int status, String code, String message) throws Exception {
		AtomicBoolean isFailing = new AtomicBoolean();
		onCampaign = (_, request) -> {
			if (!request.body().containsKey("wait")) return FakeNetwork.problem(409, "held", 0);
			if (isFailing.get()) return FakeNetwork.problem(status, code, 0);

			clock.sleep(1);
			return FakeNetwork.json(202, 0, Map.of("waiting", true, "key", request.body().get("key")));
		};

		try (DoubleDutch client = network.client("a").clock(clock).build()) {
			Job job = client.candidacy("e", "").ttl(Duration.ofHours(1)).lead(this::blockUntilInterrupted);
			clock.advance(2, 1);
			isFailing.set(true);
			clock.advance(14, 1);
			assertEquals(Job.State.STANDBY, job.state());

			clock.advance(5, 1);
			assertEquals(Job.State.FAILING, job.state());
			assertEquals(1, log.containing(message + "; still trying").size());

			isFailing.set(false);
			clock.advance(4, 1);
			assertEquals(Job.State.STANDBY, job.state());
			assertEquals(1, log.containing("can run job").size());
			assertEquals(network.requests.get(1).body().get("key"), network.requests.getLast().body().get("key"));
		}
	}

	@ParameterizedTest
	@CsvSource({"true, FAILING", "false, STANDBY"})
	void failedLeaderDoesNotTakeItsOwnLeaseForAnotherLeaders(boolean leavesLeaseToExpire, Job.State want) throws Exception {
		onCampaign = (_, request) -> {
			if (!leading.isDone()) return FakeNetwork.success(request);
			if (!request.body().containsKey("wait")) return FakeNetwork.problem(409, "held", 0);

			clock.sleep(1);
			return FakeNetwork.json(202, 0, Map.of("waiting", true, "key", request.body().get("key")));
		};
		Job job = dd.lead("e", "", (lease, _) -> {
			leading.complete(lease);
			throw leavesLeaseToExpire ? new InterruptedIOException("timeout") : new IOException("no disk");
		});

		clock.advance(8, 1); // it is queued, and the lease's TTL is 10 s
		assertEquals(want, job.state());

		clock.advance(4, 1);
		assertEquals(Job.State.STANDBY, job.state());
	}

	/** The timer, which would report the loss, runs in real time. */
	@Test
	void leaderStopsLeadingAtItsDeadlineWithoutATimer() throws Exception {
		CountDownLatch mayReturn = new CountDownLatch(1);
		Job job = dd.lead("e", "", (lease, _) -> {
			leading.complete(lease);
			while (mayReturn.getCount() > 0) LockSupport.parkNanos(1_000_000);
		});
		resultOf(leading);
		assertEquals(Job.State.LEADING, job.state());

		clock.jump(10);

		assertEquals(Job.State.RUNNING, job.state());
		mayReturn.countDown();
	}

	@ParameterizedTest
	@ValueSource(booleans = {true, false})
	void expiryIsAFailureOnlyIfItPrecedesTheRelease(boolean expiresFirst) throws Exception {
		Job job = dd.lead("e", "", (lease, _) -> {
			if (expiresFirst) clock.jump(10); // the release overtakes the timer
			try {
				lease.close();
			} finally {
				clock.jump(10);
			}
		});

		clock.advance(0, 1);

		assertEquals(expiresFirst ? Job.State.FAILING : Job.State.STANDBY, job.state());
		assertEquals(expiresFirst, job.lastError().orElse(null) instanceof LeaseLostException);
	}

	@Test
	void rejectionAtTheStartFreesTheName() {
		onCampaign = (_, _) -> FakeNetwork.problem(403, "forbidden", 0);

		for (int i = 0; i < 2; i++) assertThrows(RefusedException.class, () -> dd.lead("e", "", (_, _) -> {}));
	}

	@Test
	void optionsThatSuitNoElectionAreRejected() {
		List<LockRequest> requests = List.of(
				dd.request("e"),
				dd.candidacy("e", "").key(DoubleDutch.newKey()),
				dd.candidacy("e", "").waitAtMost(Duration.ZERO),
				dd.candidacy("e", "").withoutRenewal(),
				dd.candidacy("e", "").shared(),
				dd.candidacy("e", "").slots(2),
				dd.candidacy("e", "").any(1),
				dd.candidacy("e", "").and("f"));

		for (LockRequest request : requests) assertThrows(IllegalArgumentException.class, () -> request.lead((_, _) -> {}));
		assertEquals(List.of(), network.requests);
	}
}
