package io.github.doubledutch.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.github.doubledutch.DoubleDutch;
import io.github.doubledutch.SharedServer;
import java.time.Duration;
import java.time.temporal.ChronoUnit;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeoutException;
import org.junit.jupiter.api.Test;
import org.springframework.integration.leader.Context;
import org.springframework.integration.leader.DefaultCandidate;
import org.springframework.integration.support.leader.LockRegistryLeaderInitiator;

/** The registry follows the contracts of Spring Integration's interfaces. */
class LockRegistryTest extends SharedServer {
	private final DoubleDutch dd = connect();

	private static DoubleDutchLockRegistry registry(DoubleDutch dd) {
		return new DoubleDutchLockRegistry(dd, "spring/", LONG_TTL);
	}

	@Test
	void executeLockedIsExclusiveAndReentrant() throws Exception {
		var registry = registry(dd);
		var other = registry(connect());
		assertEquals("done", registry.executeLocked(17, () -> {
			assertEquals(1, server.holders("spring/17").size());
			assertThrows(TimeoutException.class, () -> other.executeLocked(17, Duration.ofMillis(50), () -> {}));
			assertTrue(registry.obtain(17).tryLock(), "the lock is reentrant");
			registry.obtain(17).unlock();
			return "done";
		}));
		other.executeLocked(17, Duration.ofSeconds(10), () -> {});
	}

	@Test
	void customTtlsAreApplied() throws Exception {
		var registry = new DoubleDutchLockRegistry(dd, "spring/", Duration.ofSeconds(30));
		registry.obtain("job").lock(Duration.ofMinutes(2));
		assertTrue(server.holders("spring/job").getFirst().expiresIn().toSeconds() > 100);
		registry.renewLock("job");
		assertTrue(server.holders("spring/job").getFirst().expiresIn().toSeconds() <= 30);
		registry.renewLock("job", Duration.ofMinutes(3));
		assertTrue(server.holders("spring/job").getFirst().expiresIn().toSeconds() > 160);
		assertFalse(registry(connect()).obtain("job").tryLock(Duration.ofMillis(20), Duration.ofMinutes(1)));
		registry.obtain("job").unlock();
		assertThrows(IllegalMonitorStateException.class, () -> registry.renewLock("job"));
	}

	@Test
	void leaderInitiatorIsElectedAndResigns() throws Exception {
		var elected = new CountDownLatch(1);
		var initiator = new LockRegistryLeaderInitiator(registry(dd), new DefaultCandidate("one", "leader") {
			@Override
			public void onGranted(Context context) {
				elected.countDown();
			}
		});
		initiator.start();
		await(elected);
		assertEquals(1, server.holders("spring/leader").size());
		initiator.destroy();
		await("the leader has resigned", () -> server.holders("spring/leader").isEmpty());
	}

	@Test
	void acceptsAnUnlimitedWaitAndRejectsANullKey() throws Exception {
		var lock = registry(dd).obtain("forever");
		assertTrue(lock.tryLock(ChronoUnit.FOREVER.getDuration(), Duration.ofMinutes(1)));
		lock.unlock();
		assertThrows(IllegalArgumentException.class, () -> registry(dd).obtain(null));
	}
}
