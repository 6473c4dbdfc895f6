package io.github.doubledutch;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import org.junit.jupiter.api.Test;

/** The public lock API, against a real server. */
class ClientTest extends SharedServer {
	private final SkippingClock clock = new SkippingClock();
	private final DoubleDutch dd = builder().clock(clock).build();

	@Test
	void lockIsRenewedUntilReleased() throws Exception {
		String name = "hold/ä b,c%+";
		Lease lease = dd.request(name).ttl(SkippingClock.TTL).metadata("run 17").lock();
		for (int renewals = 0; renewals < 3; renewals++) {
			clock.skipToRenewal();
			await("the lease is renewed", () -> lease.remaining().toMinutes() > 50);
		}
		lease.check();
		assertTrue(dd.tryLock(name).isEmpty());
		Holder holder = dd.show(name).holders().getFirst();
		assertEquals(List.of("worker-3", "run 17", lease.token()), List.of(holder.owner(), holder.metadata(), holder.token()));
		assertTrue(dd.verify(name, lease.token()));
		assertTrue(lease.remaining().toMillis() > 0 && lease.remaining().toMinutes() < 60);
		lease.close();
		lease.close();
		assertEquals(Duration.ZERO, lease.remaining());
		assertThrows(LeaseLostException.class, lease::check);
		assertFalse(dd.show(name).held() || dd.verify(name, lease.token()));
	}

	@Test
	void heldExceptionNamesTheLockAndItsHolder() {
		try (Lease lease = dd.request("press").metadata("job 4711").lock()) {
			lease.check();
			HeldException held = assertThrows(HeldException.class,
					() -> dd.request("press").waitAtMost(Duration.ofMillis(50)).lock());
			assertEquals("the lock \"press\" is held by worker-3 (job 4711)", held.getMessage());
			assertEquals(lease.token(), held.holder().orElseThrow().token());
		}
	}

	@Test
	void waitersAreServedInFifoOrder() throws Exception {
		Lease first = dd.lock("queue");
		List<Place> places = new ArrayList<>();
		CompletableFuture<Lease> second = lockInBackground(dd.request("queue").onPlace(places::add));
		server.awaitWaiters("queue", 1);
		CompletableFuture<Lease> third = lockInBackground(dd.request("queue"));
		server.awaitWaiters("queue", 2);
		await("a queue position is reported", () -> !places.isEmpty());
		assertEquals(1, places.getFirst().position());
		first.close();
		Lease granted = resultOf(second);
		assertTrue(granted.token() > first.token() && !third.isDone());
		granted.closeAsync().join();
		resultOf(third).close();
	}

	@Test
	void expiredLeaseNotifiesListenersAndThrows() throws Exception {
		Lease lease = dd.request("fragile").ttl(SkippingClock.TTL).lock();
		CompletableFuture<LeaseLostException> lost = new CompletableFuture<>();
		lease.onLost(lost::complete);
		server.expire("fragile");
		Lease rival = server.take("fragile");
		clock.skipToRenewal();
		assertEquals("not_held", resultOf(lost).problem().orElseThrow().code());
		assertFalse(lease.isHeld());
		assertThrows(LeaseLostException.class, lease::check);
		assertThrows(LeaseLostException.class, lease::close);
		CountDownLatch late = new CountDownLatch(1);
		lease.onLost(reason -> late.countDown());
		await(late);
		assertTrue(rival.isHeld() && rival.token() > lease.token());
		rival.close();
	}

	@Test
	void closeReportsABrokenLease() {
		LeaseLostException lost = assertThrows(LeaseLostException.class, () -> {
			try (Lease lease = dd.lock("stuck")) {
				server.breakHold("stuck", "it hangs");
				assertTrue(lease.isHeld(), "the client learns of the break with its next request");
			}
		});
		assertEquals("it hangs", lost.problem().orElseThrow().more().get("reason"));
	}

	@Test
	void unrenewedLeaseExpires() throws Exception {
		Lease lease = dd.request("brief").ttl(SkippingClock.TTL).withoutRenewal().lock();
		lease.renew(Duration.ofMinutes(10));
		clock.skip(Duration.ofMinutes(10));
		assertFalse(lease.isHeld());
		server.expire("brief");
		try (Lease next = dd.lock("brief")) {
			assertThrows(LeaseLostException.class, () -> lease.renew(Duration.ofMinutes(1)));
			assertTrue(next.isHeld());
		}
	}

	@Test
	void sameLockKeyResumesTheLease() {
		String key = DoubleDutch.newKey();
		Lease first = dd.request("deploy").key(key).lock();
		Lease copy = connect().request("deploy").key(key).lock();
		assertEquals(first.token(), copy.token());
		assertTrue(dd.release(key));
		assertFalse(dd.show("deploy").held());
		assertFalse(dd.release(key));

		// Stop their renewals, which could reach a later test that reuses the server's port.
		first.markReleased();
		copy.markReleased();
	}

	@Test
	void holderReceivesAReleaseRequestAndHandsOver() throws Exception {
		Lease lease = dd.request("stage").ttl(SkippingClock.TTL).lock();
		CompletableFuture<Ask> asked = new CompletableFuture<>();
		lease.onAsked(asked::complete);
		assertEquals("no_successor", assertThrows(RefusedException.class, () -> lease.handOver("nobody")).code());
		CompletableFuture<Lease> next = lockInBackground(connect().request("stage").owner("next"));
		server.awaitWaiters("stage", 1);
		RawHttp.post(server.url() + "/v1/locks/stage/ask", "{\"owner\": \"next\", \"reason\": \"it is urgent\"}");
		clock.skipToRenewal();
		assertEquals("it is urgent", resultOf(asked).reason());
		lease.handOver("next");
		resultOf(next).close();
	}

	@Test
	void interruptAbortsAWaitButNotARelease() throws Exception {
		Lease lease = dd.lock("interrupt");
		Caller waiter = Caller.start(() -> {
			assertThrows(InterruptedCallException.class, () -> dd.lock("interrupt"));
			assertTrue(Thread.interrupted(), "the interrupt status is set");
		});
		assertLeavesTheQueue("interrupt", waiter::interrupt);
		waiter.join();

		Thread.currentThread().interrupt();
		lease.close();
		assertTrue(Thread.interrupted());
		assertFalse(dd.show("interrupt").held(), "an interrupted thread can release");
	}

	@Test
	void nextCandidateIsElectedWhenTheLeaderResigns() throws Exception {
		assertTrue(dd.leader("scheduler").isEmpty());
		Lease leadership = dd.campaign("scheduler", "http://10.0.0.7:8080");
		assertEquals("http://10.0.0.7:8080", connect().leader("scheduler").orElseThrow().metadata());
		CompletableFuture<Lease> next = CompletableFuture.supplyAsync(() -> dd.campaign("scheduler", "two"));
		server.awaitWaiters("scheduler", 1);
		leadership.close();
		assertFalse(dd.verify("scheduler", leadership.token()), "the term must end before its TTL of 10 s");
		resultOf(next).close();
	}

	@Test
	void invalidArgumentsAreRejected() {
		for (String name : List.of("", "..", "a\nb", "\ud83d", "x".repeat(513))) {
			assertThrows(IllegalArgumentException.class, () -> dd.lock(name));
			assertThrows(IllegalArgumentException.class, () -> dd.lock("a", name));
			assertThrows(IllegalArgumentException.class, () -> dd.asLock(name));
			assertThrows(IllegalArgumentException.class, () -> dd.once(name, () -> {}));
			assertThrows(IllegalArgumentException.class, () -> dd.show(name));
		}
		LockRequest request = dd.request("a");
		assertThrows(IllegalArgumentException.class, () -> request.ttl(Duration.ZERO));
		assertThrows(IllegalArgumentException.class, () -> request.waitAtMost(Duration.ofSeconds(-1)));
		assertThrows(IllegalArgumentException.class, () -> request.key("short"));
		try (Lease lease = dd.request("rate").slots(1).per(Duration.ofMillis(1)).lock()) {
			for (int used : List.of(-1, 1_000_000_001)) assertThrows(IllegalArgumentException.class, () -> lease.used(used));
		}
		assertEquals("invalid_field", assertThrows(RefusedException.class, () -> dd.request("a").slots(0).lock()).code());
	}
}
