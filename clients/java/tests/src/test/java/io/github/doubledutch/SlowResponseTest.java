package io.github.doubledutch;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** Calls on slow servers, in virtual time. */
class SlowResponseTest {
	private final FakeNetwork network = new FakeNetwork();

	private DoubleDutch threeServers() {
		return network.client("http://a,http://b,http://c").build();
	}

	@ParameterizedTest
	@CsvSource({"0, 1.2", "0, 2.9", "1, 2.9"})
	void everyAddressHasTheWholeTryTimeout(int wait, double responseTime) {
		network.responseTime = responseTime;
		network.server = (server, request) -> server.host().equals("c") ? FakeNetwork.problem(409, "held", 0) : null;

		assertEquals(Optional.empty(), threeServers().tryLock("x", Duration.ofSeconds(wait)));
		assertEquals(3, network.requests.size());
	}

	@Test
	void retryOfAFailedAddressEndsAfterOneTryTimeout() {
		network.server = (server, request) ->
				network.requests.size() <= 3 ? FakeNetwork.problem(503, "unavailable", 2) : null;

		assertThrows(UnavailableException.class, () -> threeServers().tryLock("x"));

		assertEquals(3, network.now(), 0.05);
	}

	@Test
	void jobStartsWithoutAnOutage() {
		network.responseTime = 2.9;
		network.server = (server, request) -> FakeNetwork.problem(403, "forbidden", 0);
		TaskRequest job = threeServers().task("x").every(Duration.ofHours(1));

		// After an outage, schedule would only log this.
		assertThrows(RefusedException.class, () -> job.schedule(() -> {}).close());
	}

	/** The keeper gets no turn in this test, so the listing and the probe share one TTL of 30 s. */
	@Test
	void slowSessionNoticesAForceRelease() {
		network.server = (server, request) -> switch (request.toString()) {
			case "POST /v1/sessions" -> FakeNetwork.json(200, 0, Map.of("id", request.body().get("id"), "expires_in", 30));
			case "POST /v1/locks/x/renew" -> FakeNetwork.problem(404, "not_held", 0);
			case String route when route.startsWith("GET") -> FakeNetwork.json(200, 0, Map.of("key_count", 0));
			default -> FakeNetwork.success(request);
		};
		Session session = threeServers().session(Duration.ofSeconds(30));
		Lease lease = session.lock("x");
		session.renewer.stop();
		network.requests.clear();
		network.responseTime = 7;

		session.afterRenewal();

		assertEquals(List.of("GET /v1/sessions/ID", "POST /v1/locks/x/renew"), network.routes());
		assertFalse(lease.isHeld());
		assertTrue(session.isHeld());
	}

	@Test
	void startOfATaskDoublesItsTimeout() throws InterruptedException {
		Lease lease = threeServers().request("x").withoutRenewal().lock();
		network.responseTime = 4;

		lease.singleRenewals.startReservedWork(Trace.NONE);

		assertEquals(7, network.now());
	}

	@Test
	void doubledAttemptLeavesTimeForAnother() throws InterruptedException {
		Lease lease = threeServers().request("x").withoutRenewal().lock();
		network.requests.clear();
		network.server = (_, request) -> network.now() < 11 ? null : FakeNetwork.success(request);

		lease.context.api().call(Routes.release("/v1/locks/x", lease.key()), new RetryPolicy(20, 3).withDoubling());

		assertEquals(4, network.requests.size());
	}

	@Test
	void progressReportKeepsItsTryTimeout() {
		Lease lease = threeServers().request("x").withoutRenewal().lock();
		network.responseTime = 4;

		assertThrows(UnavailableException.class, () -> lease.singleRenewals.renewNow(Map.of("progress", "half done")));
	}
}
