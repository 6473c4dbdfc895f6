package io.github.doubledutch.spring;

import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.DynamicTest.dynamicTest;

import io.github.doubledutch.ClusterLock;
import io.github.doubledutch.DoubleDutch;
import io.github.doubledutch.Session;
import io.github.doubledutch.SharedServer;
import io.github.doubledutch.shedlock.DoubleDutchLockProvider;
import java.time.Duration;
import java.time.Instant;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Lock;
import java.util.stream.Stream;
import net.javacrumbs.shedlock.core.LockConfiguration;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestFactory;
import org.junit.jupiter.api.function.Executable;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.TransactionStatus;
import org.springframework.transaction.support.AbstractPlatformTransactionManager;
import org.springframework.transaction.support.DefaultTransactionStatus;
import org.springframework.transaction.support.ResourceHolderSupport;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * Which calls the client rejects inside a Spring transaction. test/manual/transactions checks the
 * rule in an application with a database.
 */
class TransactionTest extends SharedServer {
	private static final Duration MINUTE = Duration.ofMinutes(1);

	private final DoubleDutch dd = connect();
	private final DoubleDutchLockRegistry registry = new DoubleDutchLockRegistry(dd, "", LONG_TTL);

	/** Spring's own transaction logic, without a database. */
	private static final class Manager extends AbstractPlatformTransactionManager {
		private static final long serialVersionUID = 1;

		@Override
		protected Object doGetTransaction() {
			return this;
		}

		@Override
		protected void doBegin(Object transaction, TransactionDefinition definition) {}

		@Override
		protected void doCommit(DefaultTransactionStatus status) {}

		@Override
		protected void doRollback(DefaultTransactionStatus status) {}
	}

	private static void inTransaction(Executable call) throws Throwable {
		Manager manager = new Manager();
		TransactionStatus transaction = manager.getTransaction(null);
		try {
			call.execute();
		} finally {
			manager.commit(transaction);
		}
	}

	@TestFactory
	Stream<DynamicTest> rejectedBeforeAnyRequest() {
		Session session = dd.session();
		Map<String, Executable> calls = new LinkedHashMap<>();
		calls.put("lock", () -> dd.lock("x"));
		calls.put("tryLock", () -> dd.tryLock("x"));
		calls.put("withLockAsync", () -> dd.withLockAsync("x", CompletableFuture::completedFuture));
		calls.put("shared lock", () -> dd.request("x").shared().lock());
		calls.put("semaphore of one", () -> dd.request("x").slots(1).lock());
		calls.put("mutex beside a semaphore", () -> dd.request("x").and("y").slots(2).lock());
		calls.put("pool", () -> dd.request("x", "y").any(1).lock());
		calls.put("session", () -> session.lock("x"));
		calls.put("asLock lock", () -> dd.asLock("x").lock());
		calls.put("asLock lockInterruptibly", () -> dd.asLock("x").lockInterruptibly());
		calls.put("asLock tryLock", () -> dd.asLock("x").tryLock());
		calls.put("asLock timed tryLock", () -> dd.asLock("x").tryLock(1, TimeUnit.MINUTES));
		calls.put("registry", () -> registry.executeLocked("x", () -> {}));
		calls.put("registry with a TTL", () -> registry.obtain("x").lock(MINUTE));
		calls.put("once", () -> dd.once("x", () -> {}));
		calls.put("onceAsync", () -> dd.task("x").onceAsync(claim -> null));

		return calls.entrySet().stream().map(call -> dynamicTest(call.getKey(), () -> {
			String message = assertThrows(IllegalStateException.class, () -> inTransaction(call.getValue())).getMessage();

			assertTrue(message.contains("begin the transaction inside") && message.contains("allowInTransaction()"), message);
			assertFalse(dd.show("x").held() || dd.asLock("x").isHeldByCurrentThread());
		})).onClose(session::close);
	}

	@TestFactory
	Stream<DynamicTest> allowed() {
		Map<String, Executable> calls = new LinkedHashMap<>();
		calls.put("semaphore", () -> dd.request("gpu").slots(2).lock().close());
		calls.put("rate limit beside a semaphore", () -> dd.request("rate").slots(1).per(MINUTE).and("gpu").slots(2).lock().close());
		calls.put("campaign", () -> dd.campaign("election", "").close());
		calls.put("schedule", () -> dd.task("job").every(Duration.ofDays(1)).schedule(() -> {}).close());
		calls.put("ShedLock", () -> new DoubleDutchLockProvider(dd, "")
				.lock(new LockConfiguration(Instant.now(), "shed", MINUTE, Duration.ZERO)).orElseThrow().unlock());
		calls.put("request that allows it", () -> dd.request("printer").allowInTransaction().lock().close());
		calls.put("task that allows it", () -> assertTrue(dd.task("mail").allowInTransaction().once(() -> {}).mine()));
		calls.put("asLock that allows it", () -> lockAndUnlock(dd.asLock("printer").allowInTransaction()));
		calls.put("registry that allows it", () -> {
			var lock = registry.allowInTransaction().obtain("printer");
			lockAndUnlock(lock);
			lock.lock(MINUTE);
			lock.unlock();
			assertTrue(lock.tryLock(MINUTE, MINUTE));
			lock.unlock();
		});

		return calls.entrySet().stream().map(call -> dynamicTest(call.getKey(), () -> inTransaction(call.getValue())));
	}

	private static void lockAndUnlock(Lock lock) {
		lock.lock();
		lock.unlock();
	}

	@Test
	void reentrantAcquireIsAllowed() throws Throwable {
		ClusterLock lock = dd.asLock("outer");
		lock.lock();

		inTransaction(() -> lockAndUnlock(dd.asLock("outer")));

		assertEquals(1, server.holders("outer").size());
		lock.unlock();
	}

	/** The transaction managers of Kafka and JMS bind such a resource, and leave synchronization off. */
	@Test
	void transactionOfAMessageBrokerDoesNotCount() {
		ResourceHolderSupport producer = new ResourceHolderSupport() {};
		producer.setSynchronizedWithTransaction(true);

		TransactionSynchronizationManager.bindResource(this, producer);
		try {
			assertDoesNotThrow(() -> dd.lock("consumer")).close();
		} finally {
			TransactionSynchronizationManager.unbindResource(this);
		}
	}

	@Test
	void allowingItDoesNotChangeTheOriginal() {
		ClusterLock lock = dd.asLock("original");
		lock.allowInTransaction();
		registry.allowInTransaction();

		assertThrows(IllegalStateException.class, () -> inTransaction(lock::lock));
		assertThrows(IllegalStateException.class, () -> inTransaction(registry.obtain("original")::lock));
	}
}
