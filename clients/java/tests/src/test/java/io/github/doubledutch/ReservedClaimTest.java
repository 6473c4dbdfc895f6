package io.github.doubledutch;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.github.doubledutch.transport.Reply;
import io.github.doubledutch.transport.Request;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Supplier;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** A claim that does not wait is reserved, and then started. In virtual time, with a TTL of 30 s. */
@Timeout(60)
class ReservedClaimTest {
	private static final Reply RENEWED = FakeNetwork.json(200, 0, Map.of("ttl", 30, "expires_in", 30));
	private static final Reply ENDED = FakeNetwork.problem(409, "not_claimant", 0);
	private static final Reply UNREACHABLE = new Reply.Failed("connection refused", false, false);

	private final FakeNetwork network = new FakeNetwork();
	private final DoubleDutch dd = network.client("http://a").build();
	private final TaskRequest withoutWait = dd.task("t").waitAtMost(Duration.ZERO);
	private final AtomicInteger runs = new AtomicInteger();

	private volatile Supplier<Reply> onStart = () -> RENEWED;
	private volatile Supplier<Reply> onRenewal = () -> FakeNetwork.problem(400, "invalid_request", 0);
	/** How many seconds the response to the first claim takes. */
	private double firstDelay;

	@BeforeEach
	void serve() {
		network.server = (server, request) -> {
			if (isStart(request)) return onStart.get();
			if (request.path().endsWith("/renew")) return onRenewal.get();
			if (network.requests.size() == 1) network.sleep(firstDelay);

			Object key = request.body() == null ? "" : request.body().get("key");
			return FakeNetwork.json(200, 0, Map.of("status", "claimed", "key", key, "attempt", 1, "ttl", 30,
					"expires_in", 30, "reserved", request.headers().containsKey("Task-Reserve"), "released", true));
		};
	}

	private static boolean isStart(Request request) {
		return request.body() != null && request.body().containsKey("start");
	}

	private List<Object> keysSentTo(String path) {
		return network.requests.stream()
				.filter(request -> request.path().equals("/v1/tasks/t" + path))
				.<Object>map(request -> request.body().get("key"))
				.toList();
	}

	private Done once(TaskRequest task) {
		return task.once(claim -> runs.incrementAndGet());
	}

	@Test
	void workBeginsAfterTheStart() {
		withoutWait.once(() -> assertTrue(isStart(network.requests.get(1))));

		assertEquals(List.of("POST /v1/tasks/t", "POST /v1/tasks/t/renew", "POST /v1/tasks/t/complete"), network.routes());
	}

	@Test
	void claimThatWaitsIsNotReserved() {
		once(dd.task("t").waitAtMost(Duration.ofSeconds(1)));

		assertFalse(network.requests.getFirst().headers().containsKey("Task-Reserve"));
		assertEquals(List.of(), keysSentTo("/renew"));
	}

	@Test
	void startIsRetriedWhileTheClaimIsValid() {
		onStart = () -> network.now() < 25 ? UNREACHABLE : RENEWED;

		once(withoutWait);

		assertEquals(1, runs.get());
		assertEquals(1, keysSentTo("").size());
	}

	@Test
	void claimThatHasEndedAtItsStartIsMadeAgain() {
		onStart = () -> keysSentTo("").size() == 1 ? ENDED : RENEWED;

		once(withoutWait);

		assertEquals(1, runs.get());
		assertNotEquals(keysSentTo("").get(0), keysSentTo("").get(1));
		assertEquals(keysSentTo("").subList(1, 2), keysSentTo("/complete"));
	}

	@Test
	void claimThatHasExpiredOnItsWayIsMadeAgain() {
		firstDelay = 40;
		onRenewal = () -> ENDED;

		once(withoutWait);

		assertEquals(1, runs.get());
		assertEquals(2, keysSentTo("").size());
	}

	@Test
	void callGivesUpAfterThreeClaims() {
		onStart = () -> ENDED;

		assertThrows(LeaseLostException.class, () -> once(withoutWait));

		assertEquals(0, runs.get());
		assertEquals(3, keysSentTo("").size());
	}

	@Test
	void claimThatCannotBeStartedIsGivenUp() throws Exception {
		network.backgroundSleepsAreFree = true;
		onStart = () -> UNREACHABLE;

		assertThrows(UnavailableException.class, () -> once(withoutWait));

		assertEquals(0, runs.get());
		SharedServer.await("the claim is given up", () -> keysSentTo("/fail").equals(keysSentTo("")));
	}
}
