package io.github.doubledutch.shedlock;

import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertLinesMatch;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTimeoutPreemptively;

import io.github.doubledutch.DoubleDutch;
import io.github.doubledutch.ddtest.TestServer;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.logging.Logger;
import net.javacrumbs.shedlock.core.DefaultLockingTaskExecutor;
import net.javacrumbs.shedlock.core.ExtensibleLockProvider;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.test.support.AbstractExtensibleLockProviderIntegrationTest;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;

/** Runs ShedLock's own test suite for providers, and tests what this provider adds. */
class ShedLockTest extends AbstractExtensibleLockProviderIntegrationTest {
	private static TestServer server;
	private static DoubleDutch dd;

	@BeforeAll
	static void start() {
		server = TestServer.start();
		dd = DoubleDutch.connect(server.url());
	}

	@AfterAll
	static void stop() {
		server.close();
	}

	@Override
	protected ExtensibleLockProvider getLockProvider() {
		return new DoubleDutchLockProvider(dd, "");
	}

	/** The client sees an expiry slightly before the server. The suite's shortest TTL is 2 ms. */
	@Override
	protected void assertUnlocked(String name) {
		assertEquals(0, server.holders(name).stream().filter(holder -> holder.expiresIn().toMillis() > 2).count());
	}

	@Override
	protected void assertLocked(String name) {
		assertEquals(1, server.holders(name).size());
	}

	@Test
	void jobCanReadItsFencingToken() {
		run(dd, "job", Duration.ZERO, () -> assertEquals(server.holders("job").getFirst().token(),
				DoubleDutchLockProvider.lease().token()));
	}

	@Test
	void onlyReplicasOfOneApplicationShareAJob() {
		List<String> ran = new ArrayList<>();
		for (String prefix : List.of("billing/", "mailer/", "billing/")) {
			Runnable job = () -> ran.add(DoubleDutchLockProvider.lease().name());
			LockConfiguration config =
					new LockConfiguration(Instant.now(), "cleanup", Duration.ofHours(2), Duration.ofHours(1));
			new DefaultLockingTaskExecutor(new DoubleDutchLockProvider(dd, prefix)).executeWithLock(job, config);
		}

		assertEquals(List.of("billing/cleanup", "mailer/cleanup"), ran);
	}

	@Test
	void outerLeaseIsRestoredAfterANestedJob() {
		// This runs in a new thread, because the inherited tests never unlock some of their locks.
		assertTimeoutPreemptively(Duration.ofMinutes(1), () -> {
			run(dd, "outer", Duration.ZERO, () -> {
				run(dd, "inner", Duration.ZERO, () -> assertEquals("inner", DoubleDutchLockProvider.lease().name()));
				assertEquals("outer", DoubleDutchLockProvider.lease().name());
			});
			assertThrows(IllegalStateException.class, DoubleDutchLockProvider::lease);
		});
	}

	@Test
	void innerLeaseRemainsIfTheOuterLockIsUnlockedFirst() {
		SimpleLock outer = getLockProvider().lock(configOf("unlocked first", Duration.ZERO)).orElseThrow();
		SimpleLock inner = getLockProvider().lock(configOf("unlocked last", Duration.ZERO)).orElseThrow();

		outer.unlock();

		assertEquals("unlocked last", DoubleDutchLockProvider.lease().name());
		inner.unlock();
	}

	@Test
	void closingTheClientKeepsARunningJobLocked() {
		DoubleDutch bean = DoubleDutch.connect(server.url());
		run(bean, "running", Duration.ofMinutes(5), () -> {
			bean.close();
			assertLocked("running");
		});
		assertEquals(4, server.holders("running").getFirst().expiresIn().toMinutes(), "lockAtLeastFor applies");
	}

	@Test
	void brokenLoggerDoesNotFailAJobThatOutlivedItsLock() {
		List<String> messages = new ArrayList<>();
		Logger logger = Logger.getLogger(DoubleDutchLockProvider.class.getName());
		logger.setFilter(entry -> {
			messages.add(entry.getMessage());
			throw new IllegalStateException("the filter is broken");
		});

		try {
			assertDoesNotThrow(() -> run(dd, "outlived", Duration.ZERO, () -> server.expire("outlived")));
		} finally {
			logger.setFilter(null);
		}
		assertLinesMatch(List.of("job outlived its lock.*"), messages);
	}

	private static void run(DoubleDutch client, String name, Duration atLeast, Runnable job) {
		new DefaultLockingTaskExecutor(new DoubleDutchLockProvider(client, "")).executeWithLock(job, configOf(name, atLeast));
	}

	private static LockConfiguration configOf(String name, Duration atLeast) {
		return new LockConfiguration(Instant.now(), name, Duration.ofMinutes(10), atLeast);
	}
}
