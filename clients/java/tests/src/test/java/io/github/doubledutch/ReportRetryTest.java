package io.github.doubledutch;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.github.doubledutch.transport.Clock;
import io.github.doubledutch.transport.Reply;
import io.github.doubledutch.transport.Request;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.DoubleAdder;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** How long the report of a task is retried, in virtual time. The TTL is 30 s. */
@Timeout(60)
class ReportRetryTest {
	private static final Reply UNREACHABLE = new Reply.Failed("connection refused", false, false);

	/** Any thread's sleep advances it. The renewals fail at once, so only the report sleeps. */
	private static final class VirtualClock implements Clock {
		private final DoubleAdder now = new DoubleAdder();

		@Override
		public double now() {
			return now.sum();
		}

		@Override
		public void sleep(double seconds) throws InterruptedException {
			if (seconds > 100) Thread.sleep(Long.MAX_VALUE); // a job's wait for its next question
			now.add(Math.max(seconds, 0));
		}
	}

	private interface Outage {
		Reply respond() throws InterruptedException;
	}

	private final FakeNetwork network = new FakeNetwork();
	private final VirtualClock clock = new VirtualClock();
	private final DoubleDutch.Builder builder = network.client("http://a").clock(clock);

	private void failReports(Outage outage) {
		network.server = (server, request) -> {
			if (request.path().endsWith("/renew")) return FakeNetwork.problem(400, "invalid_request", 0);
			return request.path().matches(".*/(complete|fail)") ? outage.respond() : grant(request);
		};
	}

	private static Reply grant(Request request) {
		return FakeNetwork.json(200, 0, Map.of("status", "claimed", "key", String.valueOf(request.body().get("key")),
				"attempt", 1, "ttl", 30, "expires_in", 30, "due", true, "ask_in", 3600));
	}

	/** A pause between two attempts lasts up to 2 s. */
	private void assertEndedAt(double seconds) {
		assertEquals(seconds, clock.now(), 2);
	}

	@Test
	void successOutlastsAnOutageThatCostsTheClaim() {
		failReports(() -> clock.now() < 500 ? UNREACHABLE : FakeNetwork.json(200, 0, Map.of("status", "done")));

		assertTrue(builder.build().once("t", () -> {}).mine());

		assertEndedAt(500);
	}

	@ParameterizedTest
	@CsvSource(delimiter = '|', textBlock = """
			# the reports meet | retry timeout | ends at
			an outage          |               | 600
			an outage          | 45            |  45
			a denial           |               |  30
			a TLS alert        |               |  30
			""")
	void successEndsOnTime(String obstacle, Integer retryTimeout, double endsAt) {
		if (retryTimeout != null) builder.retryTimeout(Duration.ofSeconds(retryTimeout));
		failReports(() -> switch (obstacle) {
			case "a denial" -> FakeNetwork.problem(403, "forbidden", 0);
			case "a TLS alert" -> new Reply.Failed("certificate_expired", false, true, true);
			default -> UNREACHABLE;
		});

		assertThrows(DoubleDutchException.class, () -> builder.build().once("t", () -> {}));

		assertEndedAt(endsAt);
	}

	/** Lets each attempt of a report time out, and returns the list of their timeouts. */
	private List<Double> ignoreReports() {
		List<Double> timeouts = new CopyOnWriteArrayList<>();
		failReports(() -> UNREACHABLE);
		builder.transport((server, request, timeout) -> {
			if (!request.path().matches(".*/(complete|fail)")) return network.send(server, request, timeout);

			timeouts.add(timeout);
			clock.sleep(timeout + 0.001);
			return new Reply.Failed("no response in time", true, false);
		});
		return timeouts;
	}

	@Test
	void timeoutOfASuccessDoublesOnlyDuringTheUsualLimit() {
		List<Double> timeouts = ignoreReports();

		assertThrows(UnavailableException.class, () -> builder.build().once("t", () -> {}));

		assertEquals(List.of(3.0, 6.0), timeouts.subList(0, 2));
		assertEquals((30 - 9) / 2.0, timeouts.get(2), 0.5);
		assertEquals((30 - 19.5) / 2, timeouts.get(3), 0.5);
		assertEquals(List.of(3.0, 3.0), timeouts.subList(4, 6));
	}

	@Test
	void timeoutOfAFailureDoublesUpToFiveTryTimeouts() {
		List<Double> timeouts = ignoreReports();
		builder.retryTimeout(Duration.ofSeconds(100));

		assertThrows(IOException.class, () -> builder.build().once("t", () -> {
			throw new IOException("no disk");
		}));

		assertEquals(List.of(3.0, 6.0, 12.0, 15.0, 15.0), timeouts.subList(0, 5));
	}

	@Test
	void failureIsRetriedForOneTtl() {
		failReports(() -> UNREACHABLE);

		assertThrows(IOException.class, () -> builder.build().once("t", () -> {
			throw new IOException("no disk");
		}));

		assertEndedAt(30);
	}

	@ParameterizedTest
	@CsvSource({"0, 30", "100, 100"})
	void interruptEndsTheRetriesAfterTheUsualLimit(double interruptAt, double endsAt) {
		Thread caller = Thread.currentThread();
		CountDownLatch interrupted = new CountDownLatch(1);
		failReports(() -> {
			if (clock.now() >= interruptAt && interrupted.getCount() > 0) {
				interrupted.countDown();
				caller.interrupt();
				SharedServer.await("the caller has noticed", () -> isJoining(caller));
			}
			return UNREACHABLE;
		});

		assertThrows(UnavailableException.class, () -> builder.build().once("t", () -> {}));

		assertTrue(Thread.interrupted());
		assertEndedAt(endsAt);
	}

	private static boolean isJoining(Thread thread) {
		return Stream.of(thread.getStackTrace()).anyMatch(frame -> frame.getMethodName().equals("join"));
	}

	@ParameterizedTest
	@CsvSource({"0, 30", "100, 100"})
	void stoppingAJobEndsTheRetriesAfterTheUsualLimit(double stopAt, double endsAt) throws Exception {
		CompletableFuture<Job> job = new CompletableFuture<>();
		CountDownLatch isTimeToStop = new CountDownLatch(1);
		failReports(() -> {
			if (clock.now() >= stopAt) {
				isTimeToStop.countDown();
				SharedServer.await("the job is stopped", job.join()::isStopped);
			}
			return UNREACHABLE;
		});
		job.complete(builder.build().task("t").every(Duration.ofHours(1)).schedule(() -> {}));

		isTimeToStop.await();
		job.get().close();

		assertEndedAt(endsAt);
	}
}
