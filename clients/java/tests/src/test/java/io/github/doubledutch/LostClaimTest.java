package io.github.doubledutch;

import static io.github.doubledutch.SharedServer.await;
import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.github.doubledutch.transport.Reply;
import io.github.doubledutch.transport.Request;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.net.SocketException;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.function.Executable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** What happens to the work of a task, and to its claim, when that claim is lost. In virtual time. */
@Timeout(60)
class LostClaimTest {
	private static final Reply ENDED = FakeNetwork.problem(409, "not_claimant", 0);

	private final FakeNetwork network = new FakeNetwork();
	private final TaskRequest task = network.client("http://a").build().task("t");

	@BeforeEach
	void serve() {
		network.server = (server, request) -> request.path().endsWith("/renew") ? ENDED : grant(request);
	}

	/** Returns a response that passes as a lease, a claim, a report and the advice that a job is due. */
	private static Reply grant(Request request) {
		return FakeNetwork.json(200, 0, Map.of("status", "claimed", "key", String.valueOf(request.body().get("key")),
				"attempt", 1, "ttl", 30, "expires_in", 30, "due", true, "ask_in", 3600));
	}

	private long count(String action) {
		return network.requests.stream().filter(request -> request.path().endsWith("/" + action)).count();
	}

	/** Makes the client lose the claim, and waits for the interrupt. */
	private static void loseAndBlock(Claim claim) throws InterruptedException {
		claim.lose(new Problem(409, "not_claimant", "forgotten", "", Map.of()));
		new CountDownLatch(1).await();
	}

	/** Like {@link #loseAndBlock}, but returns with the interrupt status set. */
	private static void loseAndSwallowTheInterrupt(Claim claim) {
		assertThrows(InterruptedException.class, () -> loseAndBlock(claim));
		Thread.currentThread().interrupt();
	}

	@Test
	void interruptedWaitIsNotReported() {
		LeaseLostException loss = assertThrows(LeaseLostException.class, () -> task.once(claim -> {
			loseAndBlock(claim);
			return null;
		}));

		assertInstanceOf(InterruptedException.class, loss.getSuppressed()[0]);
		assertEquals(List.of("POST /v1/tasks/t"), network.routes());
	}

	/** The recipe in the documentation of {@link Work}. */
	@Test
	void lossEndsASocketsReadInAVirtualThread() throws IOException {
		CompletableFuture<Exception> readEndedWith = new CompletableFuture<>();
		try (ServerSocket silent = new ServerSocket(0, 1, InetAddress.getLoopbackAddress());
				Socket database = new Socket(silent.getInetAddress(), silent.getLocalPort())) {
			assertThrows(LeaseLostException.class, () -> task.once(claim -> {
				Callable<Integer> query = () -> {
					claim.lose(new Problem(409, "broken", "stopped", "", Map.of()));
					try {
						return database.getInputStream().read();
					} catch (IOException e) {
						Thread.interrupted();
						Thread.sleep(50); // a rollback, for which the work must wait
						readEndedWith.complete(e);
						throw e;
					}
				};
				try (ExecutorService threads = Executors.newVirtualThreadPerTaskExecutor()) {
					return threads.invokeAny(List.of(query));
				}
			}));
		}

		assertInstanceOf(SocketException.class, readEndedWith.getNow(null));
	}

	@Test
	void returnAfterTheInterruptIsNoSuccess() {
		assertThrows(LeaseLostException.class, () -> task.once(claim -> {
			loseAndSwallowTheInterrupt(claim);
			return "half done";
		}));

		assertFalse(Thread.interrupted(), "the caller is still interrupted");
		assertEquals(List.of("POST /v1/tasks/t"), network.routes());
	}

	@ParameterizedTest
	@CsvSource({"isHeld, fail", "remaining, fail", "check, fail", "progress, fail", "token, complete"})
	void returnBeforeTheInterruptFailsOnlyIfTheWorkHasSeenTheLoss(String look, String report) {
		SkippingClock clock = new SkippingClock();
		Executable once = () -> network.client("http://a").clock(clock).build().once("t", claim -> {
			claim.renewer.stop(); // stands for a timer that has not fired yet
			clock.skip(Duration.ofMinutes(1));
			return switch (look) {
				case "isHeld" -> claim.isHeld();
				case "remaining" -> claim.remaining().isZero();
				case "check" -> assertThrows(LeaseLostException.class, claim::check).getMessage();
				case "progress" -> assertThrows(LeaseLostException.class, () -> claim.progress("half")).getMessage();
				default -> claim.token();
			};
		});

		if (report.equals("fail")) assertThrows(LeaseLostException.class, once);
		else assertDoesNotThrow(once);
		assertEquals(List.of("POST /v1/tasks/t", "POST /v1/tasks/t/" + report), network.routes());
	}

	/** The listener and the interrupt come from different threads, so either can be first. */
	@Test
	void returnAfterAListenerHasHeardOfTheLossIsNoSuccess() {
		for (int round = 0; round < 300; round++) {
			assertThrows(LeaseLostException.class, () -> task.once(claim -> {
				CompletableFuture<LeaseLostException> heard = new CompletableFuture<>();
				claim.onLost(heard::complete);
				claim.renewer.loseQuietly(new LeaseLostException("expired", null));
				return heard.join().getMessage();
			}));
		}
	}

	@Test
	void returnWithTheInterruptStatusSetLeavesAnAtMostOnceTaskUnknown() {
		assertThrows(InterruptedCallException.class, () -> task.atMostOnce().once(() -> Thread.currentThread().interrupt()));

		assertTrue(Thread.interrupted());
		assertEquals(0, count("complete"));
		assertEquals(true, network.requests.getLast().body().get("unknown"));
	}

	@Test
	void returnAfterTheFutureWasCancelledIsNoSuccess() throws Exception {
		CountDownLatch started = new CountDownLatch(1);
		CompletableFuture<Done> call = task.onceAsync(claim -> {
			started.countDown();
			return assertThrows(InterruptedException.class, new CountDownLatch(1)::await).toString();
		});
		started.await();

		call.cancel(true);

		SharedServer.await("the attempt is reported", () -> count("complete") + count("fail") > 0);
		assertEquals(0, count("complete"));
	}

	@Test
	void notDoneExceptionAfterTheInterruptIsReported() {
		NotDoneException notDone = new NotDoneException("nothing was sent");

		LeaseLostException loss = assertThrows(LeaseLostException.class, () -> task.once(claim -> {
			loseAndSwallowTheInterrupt(claim);
			throw notDone;
		}));

		assertSame(notDone, loss.getSuppressed()[0]);
		assertEquals(1, count("fail"));
	}

	@Test
	void failedCheckAfterTheInterruptIsReported() {
		assertThrows(LeaseLostException.class, () -> task.once(claim -> {
			loseAndSwallowTheInterrupt(claim);
			claim.check();
			return null;
		}));

		assertFalse(Thread.interrupted(), "the caller is still interrupted");
		assertEquals(1, count("fail"));
	}

	@Test
	void callersOwnInterruptIsKept() {
		task.once(claim -> {
			LossGuard guard = LossGuard.enter(claim);
			Thread.currentThread().interrupt();
			guard.handleLoss();

			assertTrue(guard.leave());
			assertTrue(Thread.interrupted());
			return null;
		});
	}

	@Test
	void lossAfterTheWorkInterruptsNothing() throws Exception {
		CompletableFuture<Claim> running = new CompletableFuture<>();
		CountDownLatch told = new CountDownLatch(1);
		network.server = (server, request) -> {
			if (request.path().endsWith("/complete")) {
				running.join().onLost(loss -> told.countDown());
				running.join().renewer.lose(new LeaseLostException("not renewed in time", null));
				await(told);
			}
			return grant(request);
		};

		assertTrue(task.once(running::complete).mine());

		assertFalse(Thread.interrupted());
		assertEquals(0, count("renew"));
	}

	@Test
	void jobLogsInterruptedWorkAsAFailure() throws Exception {
		SteppedClock clock = new SteppedClock();
		try (CapturedLog log = new CapturedLog(); DoubleDutch dd = network.client("http://a").clock(clock).build()) {
			dd.task("t").every(Duration.ofHours(1)).schedule(LostClaimTest::loseAndSwallowTheInterrupt);
			clock.advance(0, 1);

			assertEquals(1, log.containing("attempt 1 of job \"t\" has failed").size());
			assertEquals(0, count("complete") + count("fail"));
		}
	}
}
