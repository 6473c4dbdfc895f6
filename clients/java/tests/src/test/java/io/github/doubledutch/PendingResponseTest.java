package io.github.doubledutch;

import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.github.doubledutch.transport.Clock;
import io.github.doubledutch.transport.Reply;
import io.github.doubledutch.transport.Request;
import io.github.doubledutch.transport.Transport;
import io.github.doubledutch.values.Endpoint;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import java.util.function.Predicate;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;

/**
 * What happens while a report or a session's check awaits its response. The client's clock moves only
 * when the test sets it, and the test decides when each slow request gets its response.
 */
class PendingResponseTest {
	private static final String REPORT = "POST /v1/tasks/t/complete";
	private static final String LISTING = "GET /v1/sessions/\\w+";
	private static final Reply RENEWED = FakeNetwork.json(200, 0, Map.of("expires_in", 30));
	private static final Reply DONE = FakeNetwork.json(200, 0, Map.of("status", "done"));
	private static final Reply GONE = FakeNetwork.problem(404, "not_held", 0);

	private record Exchange(Request request, CompletableFuture<Reply> reply) {}

	/** Responds at once, except to the slow requests, which it passes to the test. */
	private static final class Network implements Clock, Transport {
		final BlockingQueue<Exchange> slow = new LinkedBlockingQueue<>();
		volatile Predicate<Request> isSlow = request -> false;
		volatile boolean areLocksGone;
		volatile long token = 7;
		volatile double now;

		@Override
		public double now() {
			return now;
		}

		@Override
		public void sleep(double seconds) {}

		@Override
		public Reply send(Endpoint to, Request request, double timeout) throws InterruptedException {
			Exchange exchange = new Exchange(request, new CompletableFuture<>());
			if (!isSlow.test(request)) return areLocksGone ? GONE : success(request);
			slow.add(exchange);
			try {
				return exchange.reply.get();
			} catch (ExecutionException e) {
				throw new AssertionError(e);
			} finally {
				exchange.reply.cancel(false);
			}
		}

		private Reply success(Request request) {
			if (request.path().equals(KeeperRequest.PATH)) return FakeNetwork.success(request);

			Map<String, Object> sent = request.body() == null ? Map.of() : Map.copyOf(request.body());
			return FakeNetwork.json(200, 0, Map.of("name", "x", "key", sent.getOrDefault("key", ""), "id", sent.getOrDefault("id", ""),
					"token", token, "ttl", 30, "expires_in", 30, "released", true, "key_count", 0, "status", "claimed", "attempt", 1));
		}

		/** Returns the next slow request, and checks that its method and path match the pattern. */
		Exchange nextSlow(String route) throws InterruptedException {
			Exchange exchange = slow.poll(60, TimeUnit.SECONDS);
			assertNotNull(exchange, "no further request arrived");
			assertTrue(exchange.request.toString().matches(route), exchange.request + " does not match " + route);
			return exchange;
		}
	}

	private final Network network = new Network();
	private final DoubleDutch client = DoubleDutch.builder("http://a:7333,http://b:7333").environment(Map.of()).owner("test").clock(network).transport(network).build();

	@AfterEach
	void endBackgroundCalls() {
		network.isSlow = request -> false;
	}

	/** Runs a task in the background, and completes {@code claim} with its claim. Its report is slow. */
	private CompletableFuture<Done> slowlyReportedTask(CompletableFuture<Claim> claim) {
		network.isSlow = request -> request.path().endsWith("/complete");
		return Background.start(() -> client.task("t").once(claim::complete), done -> {});
	}

	@Test
	void progressFailsOnceTheReportHasEndedTheClaim() throws Exception {
		CompletableFuture<Claim> claim = new CompletableFuture<>();
		CompletableFuture<Done> done = slowlyReportedTask(claim);
		Exchange first = network.nextSlow(REPORT);
		network.areLocksGone = true;
		assertThrows(LeaseLostException.class, () -> claim.join().progress("still working"));
		first.reply.complete(DONE);
		assertTrue(done.get(60, TimeUnit.SECONDS).mine());
	}

	/** Starts a check of the session's locks. Returns what completes it with a listing of these locks. */
	private Consumer<List<Map<String, ?>>> slowCheck(Session session) throws InterruptedException {
		network.isSlow = request -> request.method().equals("GET");
		Caller check = Caller.start(session::afterRenewal);
		Exchange listing = network.nextSlow(LISTING);

		return locks -> {
			listing.reply.complete(FakeNetwork.json(200, 0, Map.of("key_count", locks.size(), "locks", locks)));
			check.join();
		};
	}

	@Test
	void lockOfAClosedSessionIsNotReportedAsLost() throws Exception {
		Session session = client.session(Duration.ofSeconds(30));
		Lease lease = session.lock("x");
		Consumer<List<Map<String, ?>>> check = slowCheck(session);
		session.close();
		network.areLocksGone = true;
		check.accept(List.of());
		assertNull(lease.lossReason());
	}

	@Test
	void olderListingDoesNotUndoAReleaseRequest() throws Exception {
		try (Session session = client.session(Duration.ofSeconds(30))) {
			Lease lease = session.lock("x");
			Consumer<List<Map<String, ?>>> older = slowCheck(session);
			network.now = 1;
			Map<String, ?> asked = Map.of("owner", "rival", "since", "2030-01-01T00:00:00Z");
			slowCheck(session).accept(List.of(Map.of("held", true, "token", 7, "asked", asked)));
			older.accept(List.of(Map.of("held", true, "token", 7)));
			CountDownLatch isStillAsked = new CountDownLatch(1);
			lease.onAsked(ask -> isStillAsked.countDown());
			SharedServer.await(isStillAsked);
		}
	}

	@Test
	void listingIsAppliedBeforeMissingLocksAreProbed() throws Exception {
		try (Session session = client.session(Duration.ofSeconds(30))) {
			int count = 10; // the session visits its locks in no particular order
			CountDownLatch areAsked = new CountDownLatch(count);
			Map<String, ?> asked = Map.of("owner", "rival", "since", "2030-01-01T00:00:00Z");
			List<Map<String, ?>> listed = new ArrayList<>();
			for (int i = 0; i < count; i++) {
				network.token++;
				session.lock("missing" + i);
				listed.add(Map.of("held", true, "token", ++network.token, "asked", asked));
				session.lock("listed" + i).onAsked(ask -> areAsked.countDown());
			}
			Consumer<List<Map<String, ?>>> check = slowCheck(session);
			network.isSlow = request -> request.path().endsWith("/renew");
			Caller completion = Caller.start(() -> check.accept(listed));
			Exchange probe = network.nextSlow("POST /v1/locks/missing\\d/renew");
			SharedServer.await(areAsked);
			network.isSlow = request -> false;
			probe.reply.complete(RENEWED);
			completion.join();
		}
	}
}
