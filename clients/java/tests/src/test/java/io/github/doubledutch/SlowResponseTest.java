package io.github.doubledutch;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.time.Duration;
import java.util.Optional;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** Calls that do not wait, on slow servers, in virtual time. */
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
}
