package io.github.doubledutch.springboot;

import static io.github.doubledutch.springboot.Contexts.await;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.github.doubledutch.DoubleDutchException;
import io.github.doubledutch.Holder;
import io.github.doubledutch.Lease;
import io.github.doubledutch.LeaseLostException;
import io.github.doubledutch.RefusedException;
import io.github.doubledutch.Work;
import io.github.doubledutch.ddtest.Call;
import io.github.doubledutch.ddtest.Fault;
import io.github.doubledutch.ddtest.TestServer;
import io.github.doubledutch.springboot.test.AutoConfigureDoubleDutch;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicInteger;
import javax.sql.DataSource;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.support.JdbcTransactionManager;
import org.springframework.resilience.annotation.EnableResilientMethods;
import org.springframework.resilience.annotation.Retryable;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.annotation.EnableTransactionManagement;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** Tests {@link WithLock} around transactions, in H2. test/manual/transactions does so in PostgreSQL, with JPA too. */
class LockedTransactionTest {
	private static final String LOCK = "shop/account/1";
	private static final Work.Plain<Exception> NOTHING = () -> {};
	/** With this TTL, no renewal in the background finds a loss, or adds to a count of requests. */
	private static final String LONG_TTL = "doubledutch.client.ttl=1h";

	/** Each method ends with a step that the test chooses. */
	static class Accounts {
		private final JdbcTemplate jdbc;

		Accounts(JdbcTemplate jdbc) {
			this.jdbc = jdbc;
		}

		int balance() {
			return jdbc.queryForObject("SELECT balance FROM account", Integer.class);
		}

		@Transactional
		void depositWithoutLock(Work.Plain<Exception> last) throws Exception {
			jdbc.update("UPDATE account SET balance = ?", balance() + 1);
			last.run();
		}

		@WithLock(name = "shop/account", key = "#id", waitAtMost = "2m")
		@Transactional
		void deposit(long id, Work.Plain<Exception> last) throws Exception {
			depositWithoutLock(last);
		}

		@Retryable(includes = LeaseLostException.class, delay = 0)
		@WithLock(name = "shop/account", key = "#id")
		@Transactional
		public void depositWithRetries(long id, Work.Plain<Exception> last) throws Exception {
			depositWithoutLock(last);
		}

		@WithLock(name = "shop/account", key = "#id")
		@Transactional(readOnly = true)
		void read(long id, Work.Plain<Exception> last) throws Exception {
			last.run();
		}

		@WithLock(name = "shop/account", key = "#id")
		void withoutTransaction(long id, Work.Plain<Exception> last) throws Exception {
			last.run();
		}

		@Transactional(propagation = Propagation.NESTED)
		void withSavepoint() {}
	}

	@EnableAutoConfiguration
	@EnableResilientMethods
	@Import(Accounts.class)
	static class Application {}

	@EnableTransactionManagement(order = 0)
	static class OwnManager {
		@Bean
		PlatformTransactionManager transactionManager(DataSource database) {
			return new JdbcTransactionManager(database);
		}
	}

	@Nested
	@SpringBootTest(classes = Application.class, properties = LONG_TTL)
	class WithSpringBootsManager extends Cases {}

	@Nested
	@SpringBootTest(classes = {Application.class, OwnManager.class}, properties = LONG_TTL)
	class WithOwnManagerAndOrder extends Cases {}

	@AutoConfigureDoubleDutch
	abstract static class Cases {
		@Autowired
		private TestServer server;
		@Autowired
		private Accounts accounts;

		@BeforeEach
		void createAccount(@Autowired JdbcTemplate jdbc) {
			jdbc.execute("DROP TABLE IF EXISTS account; CREATE TABLE account AS SELECT 0 AS balance");
		}

		private void forceRelease() {
			server.breakHold(LOCK, "test");
		}

		private void assertRollback(Class<? extends Exception> expected, Work.Plain<Exception> call) {
			assertThatThrownBy(call::run).isInstanceOf(expected);
			assertThat(accounts.balance()).as("the balance").isZero();
		}

		/** Returns how many requests of a kind the call makes. */
		private int count(Call kind, Work.Plain<Exception> call) throws Exception {
			Fault counter = server.every(kind).late(Duration.ZERO);
			try {
				call.run();
				return counter.count();
			} finally {
				counter.stop();
			}
		}

		@Test
		void concurrentDepositsAreAllStored() throws Exception {
			Callable<Void> deposit = () -> {
				accounts.deposit(1, NOTHING);
				return null;
			};

			try (ExecutorService threads = Executors.newFixedThreadPool(8)) {
				for (Future<Void> result : threads.invokeAll(Collections.nCopies(40, deposit))) result.get();
			}

			assertThat(accounts.balance()).isEqualTo(40);
		}

		@Test
		void forceReleaseRollsBack() {
			assertRollback(LeaseLostException.class, () -> accounts.deposit(1, this::forceRelease));
		}

		@Test
		void expiryRollsBack() {
			assertRollback(LeaseLostException.class, () -> accounts.deposit(1, () -> server.expire(LOCK)));
		}

		@Test
		void lossBeforeACheckedExceptionRollsBack() {
			assertRollback(LeaseLostException.class, () -> accounts.deposit(1, () -> {
				forceRelease();
				throw new IOException("Spring would commit after this");
			}));
		}

		@Test
		void lossRollsBackACalleesTransaction() {
			assertRollback(LeaseLostException.class,
					() -> accounts.withoutTransaction(1, () -> accounts.depositWithoutLock(this::forceRelease)));
		}

		@Test
		void lossOfTheOuterOfTwoLocksRollsBack() {
			assertRollback(LeaseLostException.class,
					() -> accounts.withoutTransaction(1, () -> accounts.deposit(2, this::forceRelease)));
		}

		@Test
		void rejectedRenewalRollsBack() {
			assertRollback(RefusedException.class,
					() -> accounts.deposit(1, () -> server.next(Call.RENEW).refuse(400, "bad_request")));
			assertThat(server.holders(LOCK)).isEmpty();
		}

		@Test
		@Tag("slow")
		void outageRollsBackWhenTheLeaseEnds() {
			try {
				assertRollback(DoubleDutchException.class, () -> accounts.deposit(1, () -> {
					CurrentLock.lease().renew(Duration.ofSeconds(3));
					server.hang();
				}));
			} finally {
				server.resume();
			}
			await("the lease has expired", () -> server.holders(LOCK).isEmpty());
		}

		@Test
		void exceptionRollsBackAndReleasesTheLock() {
			assertRollback(ArithmeticException.class, () -> accounts.deposit(1, () -> {
				throw new ArithmeticException();
			}));
			assertThat(server.holders(LOCK)).isEmpty();
		}

		@Test
		void callersTransactionIsRejected() {
			assertRollback(IllegalStateException.class,
					() -> accounts.depositWithoutLock(() -> accounts.deposit(1, NOTHING)));
		}

		@Test
		void oneLeaseCoversAReentrantCallAndTheCommit() throws Exception {
			List<Long> tokens = new ArrayList<>();
			TransactionSynchronization recordHolder = new TransactionSynchronization() {
				@Override
				public void afterCommit() {
					server.holders(LOCK).stream().map(Holder::token).forEach(tokens::add);
				}
			};

			accounts.deposit(1, () -> {
				tokens.add(CurrentLock.lease().token());
				accounts.deposit(1, () -> tokens.add(CurrentLock.lease().token()));
				TransactionSynchronizationManager.registerSynchronization(recordHolder);
			});

			assertThat(tokens).hasSize(3).containsOnly(tokens.getFirst());
			assertThat(accounts.balance()).isEqualTo(2);
			assertThat(server.holders(LOCK)).isEmpty();
		}

		@Test
		void retryGetsANewLeaseAndANewTransaction() throws Exception {
			AtomicInteger attempts = new AtomicInteger();

			accounts.depositWithRetries(1, () -> {
				if (attempts.incrementAndGet() == 1) forceRelease();
			});

			assertThat(attempts).hasValue(2);
			assertThat(accounts.balance()).isEqualTo(1);
		}

		@Test
		void onlyAWritingCommitAddsARequest() throws Exception {
			Work.Plain<Exception> reentrantCallAndSavepoint = () -> accounts.deposit(1, accounts::withSavepoint);

			assertThat(count(Call.ANY, () -> accounts.withoutTransaction(1, NOTHING))).isEqualTo(2);
			assertThat(count(Call.ANY, () -> accounts.read(1, NOTHING))).isEqualTo(2);
			assertThat(count(Call.ANY, () -> accounts.deposit(1, NOTHING))).isEqualTo(3);
			assertThat(count(Call.ANY, () -> accounts.deposit(1, reentrantCallAndSavepoint))).isEqualTo(3);
			assertThat(count(Call.ANY, () -> accounts.depositWithoutLock(NOTHING))).isZero();
		}

		@Test
		void readOnlyTransactionFailsAfterAKnownLoss() {
			List<String> committed = new ArrayList<>();

			assertThatThrownBy(() -> accounts.read(1, () -> {
				Lease lease = CurrentLock.lease();
				forceRelease();
				assertThatThrownBy(lease::renew).isInstanceOf(LeaseLostException.class);

				TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
					@Override
					public void afterCommit() {
						committed.add(lease.name());
					}
				});
			})).isInstanceOf(LeaseLostException.class);

			assertThat(committed).isEmpty();
		}
	}
}
