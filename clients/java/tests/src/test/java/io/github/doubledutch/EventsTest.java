package io.github.doubledutch;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;

class EventsTest extends SharedServer {
	private final DoubleDutch dd = connect();

	private static List<String> until(Events events, String kind) {
		List<String> kinds = new ArrayList<>();
		for (Event event : events) {
			kinds.add(event.kind() + " " + event.name());
			if (event.kind().equals(kind)) break;
		}
		return kinds;
	}

	@Test
	void theyGoOnAfterARestart() {
		try (Events events = dd.events("orders/ä")) {
			dd.lock("elsewhere").close();
			dd.lock("orders/ä 17").close();
			assertEquals(List.of("granted orders/ä 17", "released orders/ä 17"), until(events, "released"));
			server.restart();
			Lease lease = dd.lock("orders/ä 18");
			assertTrue(until(events, "granted").contains("granted orders/ä 18"));
			lease.close();
		}
	}

	@Test
	void closingEndsTheIteration() {
		Events events = dd.events("nothing");
		CompletableFuture<Boolean> waits = CompletableFuture.supplyAsync(events::hasNext, Background::run);
		events.close();
		assertFalse(waits.join());
	}
}
