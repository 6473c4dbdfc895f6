package io.github.doubledutch;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.github.doubledutch.wire.NetworkErrors;
import io.github.doubledutch.wire.Reply;
import java.time.Duration;
import java.time.ZoneOffset;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** Calls that do not wait, on slow servers, in virtual time. */
class SlowResponseTest {
	private final FakeNetwork network = new FakeNetwork();

	/** Each server's host name selects its behaviour. */
	@ParameterizedTest
	@CsvSource(delimiter = '|', textBlock = """
			# servers                  | wait | retry timeout | share in the advice
			silent:1,silent:2,silent:3 | 0    |               | 1
			down,silent:1,silent:2     | 0    |               | 1.5
			silent,down:1,down:2       | 0    |               | 1
			silent                     | 0    |               |
			down:1,down:2,silent       | 0    |               |
			silent:1,silent:2,silent:3 | 1    |               |
			silent:1,silent:2,silent:3 | 0    | 2             |
			gone:1,gone:2,gone:3       | 0    |               |
			reset:1,reset:2            | 0    |               |
			leaderless:1,leaderless:2  | 0    |               |
			""")
	void errorNamesTheRetryTimeoutOnlyWhereItHelps(String servers, int wait, Integer retryTimeout, String share) {
		network.server = (server, request) -> switch (server.host()) {
			case "leaderless" -> FakeNetwork.problem(503, "unavailable", 1);
			case "down" -> new Reply.Failed("connection refused", false, false);
			case "reset" -> new Reply.Failed("connection reset", true, false);
			case "gone" -> {
				network.sleep(1);
				yield NetworkErrors.timedOut(server, false);
			}
			default -> null;
		};
		DoubleDutch.Builder builder = network.client(servers);
		if (retryTimeout != null) builder.retryTimeout(Duration.ofSeconds(retryTimeout));

		String message = assertThrows(UnavailableException.class,
				() -> builder.build().tryLock("x", Duration.ofSeconds(wait))).getMessage();

		if (share == null) {
			assertFalse(message.contains("retryTimeout"), message);
		} else {
			assertTrue(message.endsWith("; each address had only " + share + " s to respond:"
					+ " set retryTimeout on the client to give each the whole try timeout of 3 s"), message);
		}
	}

	@Test
	void tryTimeoutOfACronTaskStartsAgainAfterItsRead() {
		network.responseTime = 2;
		network.server = (server, request) -> FakeNetwork.json(200, 0, Map.of("name", "x", "status", "done"));

		Done done = network.client("a").build().task("x")
				.cron("* * * * *", ZoneOffset.UTC)
				.waitAtMost(Duration.ZERO)
				.once(() -> {});

		assertFalse(done.mine());
		assertEquals(4, network.now());
	}
}
