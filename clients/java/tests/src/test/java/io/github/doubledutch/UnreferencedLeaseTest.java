package io.github.doubledutch;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;

/** What an open client does with a lease that no code references. */
class UnreferencedLeaseTest extends SharedServer {
	private final DoubleDutch dd = connect();

	@Test
	void itIsReportedOnceAndKept() throws Exception {
		try (CapturedLog log = new CapturedLog(); Lease referenced = dd.lock("in use")) {
			Lease blocker = dd.lock("orphan");
			CompletableFuture.completedFuture("orphan") // the client does not see the stages of this future
					.thenCompose(dd::lockAsync)
					.thenAccept(Lease::close)
					.orTimeout(1, TimeUnit.MILLISECONDS)
					.exceptionally(timeout -> null)
					.join();
			blocker.close();
			collectGarbageUntilLogged(log, "\"orphan\" is still renewed");

			// By the time of a second lease's warning, the first has been checked again.
			dd.lock("for life");
			collectGarbageUntilLogged(log, "\"for life\" is still renewed");

			assertEquals(1, log.containing("\"orphan\"").size());
			assertTrue(log.containing("\"for life\"").getFirst().endsWith("keep it in a field"));
			assertEquals(List.of(), log.containing(referenced.toString()));
			assertTrue(dd.show("orphan").held());
		} finally {
			dd.releaseAll();
		}
	}

	private static void collectGarbageUntilLogged(CapturedLog log, String text) throws Exception {
		collectGarbageUntil("the log contains " + text, () -> !log.containing(text).isEmpty());
	}
}
