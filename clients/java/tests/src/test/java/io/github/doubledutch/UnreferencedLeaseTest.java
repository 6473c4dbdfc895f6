package io.github.doubledutch;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;

/** What an open client does with a lease that no code references. */
class UnreferencedLeaseTest extends SharedServer {
	private final DoubleDutch dd = connect();

	@Test
	void itIsReportedOnceAndKept() throws Exception {
		CompletableFuture<Void> runningWork = new CompletableFuture<>();
		dd.withLockAsync("in a stage", _ -> runningWork);
		await("the client awaits the stage", () -> runningWork.getNumberOfDependents() > 0);

		try (CapturedLog log = new CapturedLog(); Lease referenced = dd.lock("in use")) {
			assertTrue(dd.tryLock("never closed").isPresent());
			collectGarbageUntilLogged(log, "\"never closed\" is still renewed");

			// By the time of a second lease's warning, the first has been checked again.
			dd.withLockAsync("never completed", _ -> new CompletableFuture<>());
			collectGarbageUntilLogged(log, "\"never completed\" is still renewed");

			assertEquals(1, log.containing("\"never closed\"").size());
			assertEquals(List.of(), log.containing(referenced.toString()));
			assertEquals(List.of(), log.containing("\"in a stage\""));
			assertTrue(dd.show("never closed").held());
		} finally {
			dd.releaseAll();
			runningWork.complete(null);
		}
	}

	private static void collectGarbageUntilLogged(CapturedLog log, String text) throws Exception {
		collectGarbageUntil("the log contains " + text, () -> !log.containing(text).isEmpty());
	}
}
