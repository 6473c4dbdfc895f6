import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import io.github.doubledutch.DoubleDutch;
import io.github.doubledutch.Lease;
import java.io.PrintWriter;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Test;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;
import org.junit.platform.launcher.listeners.SummaryGeneratingListener;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.boot.test.context.SpringBootTest.WebEnvironment;
import org.springframework.context.ApplicationEventPublisher;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.event.TransactionalEventListener;
import org.springframework.transaction.support.TransactionTemplate;

/** The tests that the application's own developers would write. None of them commits a write. */
@SpringBootTest(classes = {Main.class, ApplicationTests.Mailer.class}, webEnvironment = WebEnvironment.NONE)
public class ApplicationTests {
	@Autowired CounterService example;
	@Autowired LockInsideTransaction wrongOrder;
	@Autowired Mailer mailer;
	@Autowired ApplicationEventPublisher events;
	@Autowired JdbcTemplate jdbc;
	@Autowired TransactionTemplate transactions;

	record Saved() {}

	/** Acquires a lock after each commit. Spring only logs a listener's exception, so it counts. */
	public static class Mailer {
		private final AtomicInteger sent = new AtomicInteger();
		@Autowired DoubleDutch dd;

		@TransactionalEventListener
		public void send(Saved event) {
			try (Lease lease = dd.lock("mail")) {
				sent.incrementAndGet();
			}
		}
	}

	@Test
	@Transactional
	void transactionalTestMayLock() {
		example.increment();
		example.increment();

		assertEquals(2, jdbc.queryForObject("SELECT value FROM counter", Integer.class));
	}

	@Test
	@Transactional
	void transactionalTestFailsWhereProductionWould() {
		assertThrows(IllegalStateException.class, wrongOrder::increment);
	}

	@Test
	void listenerMayLockAfterTheCommit() {
		transactions.executeWithoutResult(status -> events.publishEvent(new Saved()));

		assertEquals(1, mailer.sent.get());
	}

	public static void main(String[] args) {
		var request = LauncherDiscoveryRequestBuilder.request()
				.selectors(DiscoverySelectors.selectClass(ApplicationTests.class))
				.build();
		var listener = new SummaryGeneratingListener();
		LauncherFactory.create().execute(request, listener);

		var summary = listener.getSummary();
		summary.printFailuresTo(new PrintWriter(System.out, true));
		System.out.println(summary.getTestsSucceededCount() + " tests passed");
		System.exit(summary.getTotalFailureCount() == 0 ? 0 : 1);
	}
}
