package io.github.doubledutch;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.lang.management.ManagementFactory;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

/** The threads and connections that a busy client uses. */
class ConcurrencyTest extends SharedServer {
	private static final int CYCLES = 200;
	private static final int WAITERS = 64;
	private static final int CLIENTS = 60;

	/** Prints how many threads its cycles have started. */
	static final class Cycles {
		private Cycles() {}

		public static void main(String[] arguments) {
			DoubleDutch dd = DoubleDutch.connect(arguments[0]);
			long before = ManagementFactory.getThreadMXBean().getTotalStartedThreadCount();
			for (int i = 0; i < CYCLES; i++) dd.lock("cycle").close();
			System.out.print(ManagementFactory.getThreadMXBean().getTotalStartedThreadCount() - before);
		}
	}

	@Test
	void smallMachineStartsNoThreadPerRequest() throws Exception {
		Process cycles = ChildJvm.command(List.of("-XX:ActiveProcessorCount=2"), Cycles.class, server.url()).start();
		String output = new String(cycles.getInputStream().readAllBytes(), StandardCharsets.UTF_8);
		assertEquals(0, cycles.waitFor());
		assertTrue(Integer.parseInt(output) < CYCLES / 2, CYCLES + " cycles started " + output + " threads");
	}

	/** Renews a lease in each of many clients, and prints how many timer threads there are. */
	static final class ManyClients {
		private ManyClients() {}

		public static void main(String[] arguments) throws InterruptedException {
			SkippingClock clock = new SkippingClock();
			List<Lease> leases = IntStream.range(0, CLIENTS)
					.mapToObj(i -> DoubleDutch.builder(arguments[0]).clock(clock).ttl(SkippingClock.TTL).build().lock("many/" + i))
					.toList();

			clock.skipToRenewal();
			await("all leases are renewed", () -> leases.stream().allMatch(lease -> lease.remaining().toMinutes() > 50));
			Set<Thread> threads = Thread.getAllStackTraces().keySet();
			System.out.print(threads.stream().filter(thread -> thread.getName().equals("doubledutch-timer")).count());
		}
	}

	@Test
	void manyClientsShareOneTimerThread() throws Exception {
		Process clients = ChildJvm.command(List.of(), ManyClients.class, server.url()).start();
		String output = new String(clients.getInputStream().readAllBytes(), StandardCharsets.UTF_8);
		assertEquals(0, clients.waitFor());
		assertEquals("1", output);
	}

	@Test
	void renewalPassesBlockedAcquiresAndConnectionsAreReused() throws Exception {
		try (CountingRelay relay = new CountingRelay(server.url());
				DoubleDutch dd = DoubleDutch.builder(relay.url()).ttl(LONG_TTL).tryTimeout(Duration.ofMinutes(1))
						.retryTimeout(Duration.ofMinutes(5)).build()) {
			renewDuringABurst(dd);
			renewDuringABurst(dd);

			// Each waiter needs a connection. Without reuse, each burst would open that many.
			int opened = relay.accepted();
			assertTrue(opened >= WAITERS / 2 && opened < WAITERS * 3 / 2, WAITERS + " waiters opened " + opened + " connections");
		}
	}

	private static void renewDuringABurst(DoubleDutch dd) {
		List<CompletableFuture<Lease>> waiters;
		try (Lease held = dd.lock("busy")) {
			waiters = Stream.generate(() -> dd.withLockAsync("busy", CompletableFuture::completedFuture)).limit(WAITERS).toList();
			server.awaitWaiters("busy", WAITERS);
			held.renew(LONG_TTL);
		}
		waiters.forEach(SharedServer::resultOf);
	}
}
