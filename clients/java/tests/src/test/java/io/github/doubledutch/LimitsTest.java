package io.github.doubledutch;

import static org.junit.jupiter.api.Assertions.assertEquals;

import io.github.doubledutch.wire.Json;
import io.github.doubledutch.wire.JsonObject;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.TestFactory;

/** Slots, rates and pools. */
class LimitsTest extends SharedServer {
	private final DoubleDutch dd = builder().ttl(Duration.ofMinutes(10)).build();

	@TestFactory
	Stream<DynamicTest> table() {
		return Cases.table("limits.json").objects("cases").stream().map(one -> DynamicTest.dynamicTest(one.text("about"), () -> {
			Map<String, Lease> leases = new HashMap<>();
			for (JsonObject step : one.objects("steps")) {
				if (step.has("release")) {
					Lease lease = leases.get(step.text("release"));
					if (step.has("used")) lease.used((int) step.integer("used"));
					lease.close();
				} else {
					assertEquals(step.all().get("want"), attempt(step, leases), step.toString());
				}
			}
		}));
	}

	private Object attempt(JsonObject step, Map<String, Lease> leases) {
		try {
			Lease lease = request(step).waitAtMost(Duration.ZERO).lock();
			leases.put(step.text("as"), lease);
			Map<String, Object> got = new HashMap<>();
			for (String name : lease.names()) got.put(name, lease.permits(name).stream().map(Integer::longValue).toList());
			return got;
		} catch (HeldException e) {
			return "held";
		} catch (RefusedException | IllegalArgumentException e) {
			return "refused";
		}
	}

	private LockRequest request(JsonObject step) {
		List<Object> wants = new ArrayList<>(step.list(step.has("any") ? "any" : "all"));
		if (wants.isEmpty()) wants.add(step.text("lock"));
		LockRequest request = null;
		for (Object want : wants) {
			JsonObject one = want instanceof Map<?, ?> ? JsonObject.read(Json.write(want)) : step;
			String name = want instanceof String text ? text : one.text("name");
			request = request == null ? dd.request(name) : request.and(name);
			if (one.has("slots")) request.slots((int) one.integer("slots"));
			if (one.has("take")) request.take((int) one.integer("take"));
			if (one.has("per")) request.per(Duration.ofMillis((long) (one.number("per") * 1000)));
		}
		return step.has("any") ? request.any(step.has("count") ? (int) step.integer("count") : 1) : request;
	}
}
