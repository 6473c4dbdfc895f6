package io.github.doubledutch;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Test;

class SessionTest extends SharedServer {
	private final SkippingClock clock = new SkippingClock();
	private final DoubleDutch dd = builder().clock(clock).build();

	@Test
	void locksAreReentrantAndEndWithTheSession() {
		Session session = dd.session();
		Lease a = session.lock("a");
		Lease b = session.lock("b");
		session.lock("b").close();
		assertTrue(dd.show("b").held(), "acquired twice and released once");
		b.close();
		assertFalse(dd.show("b").held());
		assertTrue(a.remaining().toSeconds() > 20);
		session.close();
		assertFalse(dd.show("a").held() || a.isHeld());
		assertThrows(LeaseLostException.class, a::check);
		assertThrows(LeaseLostException.class, () -> session.lock("c"));
		assertThrows(IllegalStateException.class, () -> session.request("c").ttl(Duration.ofMinutes(1)));
	}

	@Test
	void deadlockIsRejected() {
		Session one = dd.session();
		Session two = dd.session();
		one.lock("left");
		two.lock("right");
		CompletableFuture<Lease> waiter = lockInBackground(one.request("right"));
		server.awaitWaiters("right", 1);
		DeadlockException deadlock = assertThrows(DeadlockException.class, () -> two.lock("left"));
		assertTrue(deadlock.problem().orElseThrow().more().containsKey("cycle"));
		two.close();
		resultOf(waiter).close();
		one.close();
	}

	@Test
	void brokenLockDoesNotEndTheSession() {
		try (Session session = dd.session(SkippingClock.TTL)) {
			Lease broken = session.lock("broken");
			Lease kept = session.lock("kept");
			CompletableFuture<LeaseLostException> lost = new CompletableFuture<>();
			broken.onLost(lost::complete);
			server.breakHold("broken", "it hangs");
			clock.skipToRenewal();
			assertEquals("broken", resultOf(lost).problem().orElseThrow().code());
			assertTrue(kept.isHeld() && session.isHeld());
			assertThrows(LeaseLostException.class, broken::close);
		}
	}

	/** Both leases have the same fencing token. */
	@Test
	void reentrantLeaseHidesNoForceRelease() {
		try (Session session = dd.session(SkippingClock.TTL)) {
			Lease both = session.lock("shared/a", "shared/b");
			Lease inner = session.lock("shared/a");
			assertEquals(both.token(), inner.token());
			Lease other = session.lock("shared/c");
			server.breakHold("shared/b", "it hangs");
			server.breakHold("shared/c", "it hangs");

			session.afterRenewal();

			assertFalse(both.isHeld());
			assertFalse(other.isHeld());
		}
	}

	@Test
	void expiredSessionLosesAllItsLocks() {
		Session session = dd.session(SkippingClock.TTL);
		CompletableFuture<LeaseLostException> lost = new CompletableFuture<>();
		Lease lease = session.lock("together");
		lease.onLost(lost::complete);
		server.expire("together");
		clock.skipToRenewal();
		resultOf(lost);
		assertFalse(session.isHeld() || lease.isHeld());
		assertThrows(LeaseLostException.class, () -> session.tryLock("another"));
		assertThrows(LeaseLostException.class, session::close);
	}

	@Test
	void renewingALeaseChangesTheTtlOfItsSession() {
		try (Session session = dd.session(Duration.ofHours(1))) {
			Lease lease = session.lock("ttl");
			lease.renew(Duration.ofMinutes(5));
			assertTrue(session.remaining().toMinutes() < 5, "remaining: " + session.remaining());
			assertThrows(IllegalStateException.class, () -> lease.closeLater(Duration.ofSeconds(1)));
			lease.check();
		}
	}

	@Test
	void acquireAfterAnInterruptedOneStillWaitsForTheReleaseOfItsKey() throws Exception {
		try (Session session = dd.session()) {
			String key = DoubleDutch.newKey();
			UnreleasedKeys.Release release = session.unreleased.add(key, false);
			for (int i = 0; i < 2; i++) {
				Thread.currentThread().interrupt(); // ends any wait at once
				assertThrows(InterruptedException.class, () -> session.unreleased.withdraw(key));
			}
			release.finish(false);
			session.request("own key").key(key).lock().close();
		}
	}

	/** The first poll may still be in a paused node, and get the lock after the second has failed. */
	@Test
	void keyOfAnUnansweredAcquireIsReleasedForTwoMinutes() throws Exception {
		FakeNetwork network = new FakeNetwork();
		AtomicInteger polls = new AtomicInteger();
		AtomicInteger releases = new AtomicInteger();
		network.server = (to, sent) -> {
			if (sent.path().equals("/v1/holds")) {
				releases.incrementAndGet();
				return FakeNetwork.problem(404, "not_held", 0);
			}
			if (sent.path().startsWith("/v1/sessions")) {
				Object id = sent.body() == null ? "" : sent.body().get("id");
				return FakeNetwork.json(200, 0, Map.of("id", id, "expires_in", 3600, "released", true));
			}
			return switch (polls.incrementAndGet()) {
				case 1 -> null;
				case 2 -> FakeNetwork.json(202, 0, Map.of("key", sent.body().get("key"), "waiting", true));
				default -> FakeNetwork.problem(409, "deadlock", 0);
			};
		};
		try (Session session = network.client("a").build().session(Duration.ofHours(1))) {
			assertThrows(DeadlockException.class, () -> session.lock("x"));
			network.sleep(110);
			await("the release is repeated after not_held", () -> {
				session.afterRenewal();
				return releases.get() > 10;
			});
			network.sleep(20);
			await("the session has forgotten the key", () -> {
				session.afterRenewal();
				return session.unreleased.isEmpty();
			});
		}
	}

	@Test
	void lostSessionLogsOneWarning() throws Exception {
		try (CapturedLog log = new CapturedLog()) {
			Session session = connect().session();
			CountDownLatch told = new CountDownLatch(2);
			session.lock("logged/a").onLost(reason -> told.countDown());
			session.lock("logged/b").onLost(reason -> told.countDown());

			session.lose(new Problem(404, "no_session", "logged once", "", Map.of()));
			await(told);

			// The warnings are logged in the background, so a later one marks their end.
			connect().lock("logged/later").lose(new Problem(404, "not_held", "logged later", "", Map.of()));
			await("both are logged", () -> !log.containing("logged later").isEmpty() && !log.containing("logged once").isEmpty());
			assertEquals(List.of("the session is lost: logged once (no_session)"), log.containing("logged once"));
		}
	}
}
