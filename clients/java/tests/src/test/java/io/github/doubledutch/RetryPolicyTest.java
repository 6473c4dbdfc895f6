package io.github.doubledutch;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.github.doubledutch.transport.Reply;
import java.time.Duration;
import java.util.Map;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** How long a wait survives each class of error, in virtual time. */
class RetryPolicyTest {
	private final FakeNetwork network = new FakeNetwork();

	/** The TTL is 60 s, and the retry timeout the default of 15 s. */
	@ParameterizedTest
	@CsvSource(delimiter = '|', textBlock = """
			# queued | status | code          | lasts | outcome     | at least | at most
			false    | 404    |               | 999   | rejected    |  0       |  0
			false    | 401    | unauthorized  | 999   | rejected    |  0       |  0
			false    | 522    |               | 999   | unavailable | 13       | 15
			true     | 404    |               |  50   | granted     | 50       | 52
			true     | 302    |               |  50   | granted     | 50       | 52
			true     | 401    | unauthorized  |  50   | granted     | 50       | 52
			true     | 404    |               | 999   | unavailable | 58       | 61
			true     | 403    | forbidden     | 999   | rejected    | 58       | 61
			true     | 413    |               | 999   | rejected    |  0       |  0
			true     | 400    | invalid_field | 999   | rejected    |  0       |  0
			""")
	void waitEndsOnTime(boolean queued, int status, String code, int lasts, String outcome, double atLeast, double atMost) {
		Reply error = code == null ? FakeNetwork.page(status) : FakeNetwork.problem(status, code, 0);
		network.server = (server, request) -> {
			if (queued && network.requests.size() == 1) {
				return FakeNetwork.json(202, 0, Map.of("key", request.body().get("key"), "waiting", true));
			}
			return network.now() < lasts ? error : FakeNetwork.success(request);
		};
		LockRequest request = network.client("a").build().request("x").ttl(Duration.ofSeconds(60));
		switch (outcome) {
			case "granted" -> request.lock().close();
			case "rejected" -> assertEquals(status, assertThrows(RefusedException.class, request::lock).problem().orElseThrow().status());
			default -> assertThrows(UnavailableException.class, request::lock);
		}
		assertTrue(network.now() >= atLeast && network.now() <= atMost, "took " + network.now() + " s");
	}
}
