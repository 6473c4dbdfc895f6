package io.github.doubledutch;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.github.doubledutch.transport.Reply;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** What a failed handover does to its lease, in virtual time. */
class HandoverTest {
	private final FakeNetwork network = new FakeNetwork();
	private final DoubleDutch dd = network.client("http://a").retryTimeout(Duration.ofSeconds(5)).build();

	/** Responds to the attempts of a handover as the list says. Its last element repeats. */
	private void failHandovers(String... attempts) {
		network.requests.clear();
		network.server = (server, request) -> {
			if (!request.path().endsWith("/handover")) return FakeNetwork.success(request);

			String attempt = attempts[Math.min(network.requests.size(), attempts.length) - 1];
			return switch (attempt) {
				case "silent" -> null;
				case "down" -> new Reply.Failed("connection refused", false, false);
				case "interrupt" -> throw new InterruptedException();
				case "unavailable" -> FakeNetwork.problem(503, attempt, 0);
				case "not_held" -> FakeNetwork.problem(404, attempt, 0);
				case "late-denial" -> {
					network.sleep(4.5); // leaves the next attempt too little time to show anything
					yield FakeNetwork.problem(401, "unauthorized", 0);
				}
				default -> FakeNetwork.problem(409, attempt, 0);
			};
		};
	}

	@ParameterizedTest
	@CsvSource(delimiter = '|', textBlock = """
			# attempts          | exception                | still held
			no_successor        | RefusedException         | true
			down no_successor   | RefusedException         | true
			down                | UnavailableException     | true
			unavailable         | UnavailableException     | true
			silent              | UnknownOutcomeException  | false
			silent no_successor | RefusedException         | false
			late-denial silent  | RefusedException         | false
			interrupt           | InterruptedCallException | false
			not_held            | RefusedException         | false
			broken              | RefusedException         | false
			""")
	void leaseSurvivesOnlyIfNothingCanHaveHappened(String attempts, String exception, boolean isStillHeld) {
		Lease lease = dd.request("x").ttl(Duration.ofHours(1)).withoutRenewal().lock();
		failHandovers(attempts.split(" "));

		Exception thrown = assertThrows(DoubleDutchException.class, () -> lease.handOver("next"));
		Thread.interrupted();

		assertEquals(exception, thrown.getClass().getSimpleName());
		assertEquals(isStillHeld, lease.isHeld());
	}

	@Test
	void doubtfulLeaseIsReportedAndStillReleased() throws Exception {
		Lease lease = dd.request("x").withoutRenewal().lock();
		CountDownLatch told = new CountDownLatch(1);
		lease.onLost(loss -> told.countDown());
		failHandovers("silent", "no_successor");

		assertEquals("no_successor", assertThrows(RefusedException.class, () -> lease.handOver("next")).code());
		SharedServer.await(told);

		network.requests.clear();
		String message = assertThrows(LeaseLostException.class, lease::close).getMessage();
		assertEquals("the lease on \"x\" is lost: it may have been handed over", message);
		assertEquals(List.of("DELETE /v1/locks/x"), network.routes());
	}

	@Test
	void sessionLosesOnlyTheDoubtfulLock() {
		network.server = (server, request) -> request.path().equals("/v1/sessions")
				? FakeNetwork.json(200, 0, Map.of("id", request.body().get("id"), "expires_in", 3600))
				: FakeNetwork.success(request);
		try (Session session = dd.session()) {
			Lease doubtful = session.lock("x");
			Lease other = session.lock("y");
			failHandovers("silent");

			assertThrows(UnknownOutcomeException.class, () -> doubtful.handOver("next"));

			assertThrows(LeaseLostException.class, doubtful::check);
			assertTrue(other.isHeld() && session.isHeld());
		}
	}
}
