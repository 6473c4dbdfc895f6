package io.github.doubledutch;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.FutureTask;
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
	void streamResumesAfterARestart() {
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
	void closeWakesABlockedReader() throws Exception {
		Events events = dd.events("nothing");
		FutureTask<Boolean> hasNext = new FutureTask<>(events::hasNext);
		startBlocked(hasNext);
		events.close();
		assertFalse(hasNext.get());
	}

	@Test
	void interruptWakesABlockedReader() throws Exception {
		try (Events events = dd.events("nothing")) {
			FutureTask<?> reader = new FutureTask<>(() -> assertThrows(InterruptedCallException.class, events::hasNext));
			startBlocked(reader).interrupt();
			reader.get();
		}
	}

	private static Thread startBlocked(Runnable reader) throws InterruptedException {
		Thread thread = new Thread(reader);
		thread.start();
		await("the reader blocks", () -> thread.getState() == Thread.State.TIMED_WAITING);
		return thread;
	}

	@Test
	void prefixNeedNotBeAValidName() {
		try (Events events = dd.events(".")) {
			dd.lock(".hidden").close();
			assertEquals(".hidden", events.next().name());
		}
	}
}
