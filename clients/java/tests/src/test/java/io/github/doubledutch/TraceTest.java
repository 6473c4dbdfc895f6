package io.github.doubledutch;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import io.github.doubledutch.transport.Reply;
import io.github.doubledutch.transport.Request;
import java.time.Duration;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.function.Consumer;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestFactory;

/** Which requests carry the application's trace context. */
class TraceTest {
	private static final String PARENT = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";

	private final FakeNetwork network = new FakeNetwork();
	private final List<Thread> injectedIn = new CopyOnWriteArrayList<>();
	private final DoubleDutch dd = client(headers -> {
		injectedIn.add(Thread.currentThread());
		headers.put("traceparent", PARENT);
	});

	private DoubleDutch client(Consumer<Map<String, String>> inject) {
		network.server = (_, request) -> success(request);
		return network.client("a").traceContext(inject).build();
	}

	private static Reply success(Request request) {
		if (request.path().equals(KeeperRequest.PATH)) return FakeNetwork.success(request);

		Map<String, Object> body = new HashMap<>(Map.of("name", "x", "ttl", 30, "expires_in", 30, "released", true,
				"status", "claimed", "reserved", true, "held", false, "locks", List.of(), "ask_in", 3600));
		if (request.body() != null) body.putAll(request.body());
		return FakeNetwork.json(200, 0, body);
	}

	/** Checks that each request is traced, and that each of this many calls has asked once, in this thread. */
	private void assertTraced(int calls, Runnable application) {
		network.requests.clear();
		injectedIn.clear();

		application.run();

		for (Request request : network.requests) assertEquals(PARENT, request.headers().get("Traceparent"), request.toString());
		assertEquals(Stream.generate(Thread::currentThread).limit(calls).toList(), injectedIn);
	}

	@Test
	void everyCallIsTracedFromItsCallersThread() {
		assertTraced(2, () -> dd.lock("x").close());
		assertTraced(2, () -> dd.lock("x").closeAsync().join());
		assertTraced(1, () -> dd.withLockAsync("x", CompletableFuture::completedFuture).join());
		assertTraced(2, () -> dd.lock("x").closeLater(Duration.ofSeconds(1)));
		assertTraced(2, () -> dd.lock("x").handOver("next"));
		assertTraced(2, () -> dd.request("x").withoutRenewal().lock().renew(Duration.ofSeconds(30)));
		assertTraced(2, () -> dd.session().close());
		assertTraced(1, () -> dd.release(DoubleDutch.newKey()));
		assertTraced(1, () -> dd.show("x"));
		assertTraced(1, () -> dd.ping(Duration.ofSeconds(1)));
		assertTraced(1, () -> dd.once("x", () -> {}));
		assertTraced(1, () -> dd.task("x").onceAsync(claim -> null).join());
		assertTraced(1, () -> assertThrows(IllegalStateException.class, () -> dd.once("x", () -> {
			throw new IllegalStateException();
		})));
		assertTraced(2, () -> {
			dd.asLock("x").lock();
			dd.asLock("x").unlock();
		});
	}

	@Test
	void jobsAndTheKeeperBelongToNoTrace() throws InterruptedException {
		Lease lease = dd.lock("x");
		network.requests.clear();

		network.sleep(10);
		SharedServer.await("the lease is renewed", () -> !network.requests.isEmpty());
		dd.task("x").every(Duration.ofHours(1)).schedule(() -> {}).close();
		network.server = (_, _) -> FakeNetwork.problem(403, "forbidden", 0);
		assertThrows(RefusedException.class, () -> dd.lead("x", "", (_, _) -> {}));
		lease.markReleased();

		assertEquals(List.of(), network.requests.stream().filter(sent -> sent.headers().containsKey("Traceparent")).toList());
	}

	@TestFactory
	Stream<DynamicTest> onlyValidValuesAreSent() {
		Map<String, String> parentOnly = Map.of("Traceparent", PARENT);
		Map<Map<String, String>, Map<String, String>> cases = new LinkedHashMap<>();
		cases.put(Map.of("TraceParent", PARENT, "tracestate", "a=b"), Map.of("Traceparent", PARENT, "Tracestate", "a=b"));
		cases.put(Map.of("traceparent", PARENT, "authorization", "Bearer x", "baggage", "a=b"), parentOnly);
		cases.put(Map.of("traceparent", PARENT, "tracestate", "a=b\r\nLock-Key: x"), parentOnly);
		cases.put(Map.of("traceparent", PARENT, "tracestate", "a".repeat(513)), parentOnly);
		cases.put(Map.of("traceparent", PARENT + "\n"), Map.of());
		cases.put(Map.of("tracestate", "a=b"), Map.of());

		return cases.entrySet().stream().map(row -> DynamicTest.dynamicTest(row.getKey().keySet().toString(), () -> {
			client(headers -> headers.putAll(row.getKey())).show("x");
			assertEquals(row.getValue(), network.requests.getLast().headers());
		}));
	}

	@Test
	void failingTracerCostsNoRelease() {
		client(_ -> {
			throw new IllegalStateException("the tracer is closed");
		}).lock("x").close();

		assertEquals(List.of("POST /v1/locks/x", "DELETE /v1/locks/x"), network.routes());
	}
}
