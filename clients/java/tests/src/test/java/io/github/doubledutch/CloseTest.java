package io.github.doubledutch;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.lang.ref.WeakReference;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;
import java.util.logging.Logger;
import org.junit.jupiter.api.Test;

/** What happens to the leases of a client that is closed. */
class CloseTest extends SharedServer {
	private final DoubleDutch dd = connect();

	@Test
	void onlyUnreferencedLeasesAreLeftToExpire() throws Exception {
		DoubleDutch open = connect();
		open.lock("of an open client");
		Lease referenced = dd.lock("referenced");
		Lease inSession = dd.session().lock("referenced in a session");
		dd.lock("with a listener").onLost(reason -> {});
		List<WeakReference<Renewer>> dropped = List.of(
				new WeakReference<>(dd.lock("dropped").renewer),
				new WeakReference<>(dd.session().lock("dropped with its session").parent.renewer));

		dd.close();

		// Only a renewer that has stopped can be collected.
		collectGarbageUntil("the renewals have ended", () -> dropped.stream().allMatch(renewer -> renewer.refersTo(null)));
		List<String> names = List.of("of an open client", "referenced", "referenced in a session", "with a listener",
				"dropped", "dropped with its session");
		assertEquals(names, held(names));

		// This releases only what a client still renews.
		dd.releaseAll();
		open.releaseAll();
		assertEquals(List.of("dropped", "dropped with its session"), held(names));
		assertFalse(referenced.isHeld() || inSession.isHeld());
	}

	private List<String> held(List<String> names) {
		return names.stream().filter(name -> dd.show(name).held()).toList();
	}

	@Test
	void warningNamesTheLeasesThatAreStillHeld() {
		List<String> messages = new CopyOnWriteArrayList<>();
		Logger logger = Logger.getLogger("io.github.doubledutch");
		logger.setFilter(entry -> messages.add(entry.getMessage()));
		dd.lock("finished").close();
		try (Lease lease = dd.lock("unfinished")) {
			dd.close();
			lease.check();
		} finally {
			logger.setFilter(null);
		}
		assertTrue(messages.stream().anyMatch(text -> text.contains("\"unfinished\"") && !text.contains("\"finished\"")),
				messages.toString());
	}

	@Test
	void releaseAllTellsTheHoldersAndFreesTheLocks() throws Exception {
		Lease lease = dd.lock("alone");
		CountDownLatch told = new CountDownLatch(2);
		lease.onLost(reason -> told.countDown());
		dd.session().lock("in a session").onLost(reason -> told.countDown());
		dd.releaseAll();
		assertFalse(dd.show("alone").held() || dd.show("in a session").held());
		assertThrows(LeaseLostException.class, lease::check);
		await(told);
	}
}
