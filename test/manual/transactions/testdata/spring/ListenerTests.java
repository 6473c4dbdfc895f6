import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.github.doubledutch.DoubleDutch;
import io.github.doubledutch.Lease;
import io.github.doubledutch.LockRequest;
import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import javax.sql.DataSource;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.boot.test.context.SpringBootTest.WebEnvironment;
import org.springframework.context.ApplicationEventPublisher;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.scheduling.annotation.Async;
import org.springframework.scheduling.annotation.EnableAsync;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.event.TransactionalEventListener;
import org.springframework.transaction.support.TransactionTemplate;

/** A lock in a listener after the commit is either rejected, or its write is stored when it ends. */
@SpringBootTest(classes = {Main.class, ListenerTests.Listeners.class}, webEnvironment = WebEnvironment.NONE)
public class ListenerTests {
	@Autowired DoubleDutch dd;
	@Autowired ApplicationEventPublisher events;
	@Autowired DataSource dataSource;
	@Autowired JdbcTemplate jdbc;
	@Autowired PlatformTransactionManager manager;

	record Saved(Runnable reaction) {}

	record SavedForLater(Runnable reaction) {}

	@EnableAsync
	public static class Listeners {
		@TransactionalEventListener
		public void react(Saved event) {
			event.reaction().run();
		}

		@Async
		@TransactionalEventListener
		public void reactLater(SavedForLater event) {
			event.reaction().run();
		}
	}

	@Test
	void listenerIsRejected() throws Exception {
		FutureTask<Void> reaction = task(this::assertRejected);

		commitWith(new Saved(reaction));

		await(reaction);
	}

	/** The transaction of the first listener resets what Spring says about the thread's transaction. */
	@Test
	void listenerIsRejectedAfterOneWithItsOwnTransaction() throws Exception {
		Runnable first = () -> transaction(Propagation.REQUIRES_NEW).executeWithoutResult(status -> {});
		FutureTask<Void> second = task(this::assertRejected);

		commitWith(new Saved(first), new Saved(second));

		await(second);
	}

	@Test
	void asynchronousListenerStoresItsWrite() throws Exception {
		FutureTask<Void> reaction = task(() -> increment(dd.request("counter"), Propagation.REQUIRED));

		commitWith(new SavedForLater(reaction));

		await(reaction);
	}

	@Test
	void listenerWithItsOwnTransactionStoresItsWrite() throws Exception {
		FutureTask<Void> reaction =
				task(() -> increment(dd.request("counter").allowInTransaction(), Propagation.REQUIRES_NEW));

		commitWith(new Saved(reaction));

		await(reaction);
	}

	/** Spring binds a connection to the thread here too, but commits each statement at once. */
	@Test
	void scopeWithoutATransactionStoresItsWrite() {
		transaction(Propagation.SUPPORTS).executeWithoutResult(status -> {
			jdbc.execute("SELECT 1");
			increment(dd.request("counter"), Propagation.SUPPORTS);
		});
	}

	private void assertRejected() {
		String message = assertThrows(IllegalStateException.class,
				() -> increment(dd.request("counter"), Propagation.REQUIRED)).getMessage();

		assertTrue(message.contains("@Async") && message.contains("REQUIRES_NEW"), message);
	}

	/** Increments the counter under the lock, and checks what the next holder would read. */
	private void increment(LockRequest request, Propagation propagation) {
		int written;
		try (Lease lease = request.lock()) {
			written = transaction(propagation).execute(
					status -> jdbc.queryForObject("UPDATE counter SET value = value + 1 RETURNING value", Integer.class));
		}

		try (Connection other = dataSource.getConnection();
				ResultSet row = other.createStatement().executeQuery("SELECT value FROM counter")) {
			row.next();
			assertEquals(written, row.getInt(1), "the lock has ended before its write was stored");
		} catch (SQLException error) {
			throw new AssertionError(error);
		}
	}

	private void commitWith(Object... published) {
		transaction(Propagation.REQUIRED).executeWithoutResult(status -> {
			for (Object event : published) events.publishEvent(event);
		});
	}

	private TransactionTemplate transaction(Propagation propagation) {
		TransactionTemplate template = new TransactionTemplate(manager);
		template.setPropagationBehavior(propagation.value());
		return template;
	}

	/** Keeps the failure of a reaction for the test, because Spring only logs a listener's exception. */
	private static FutureTask<Void> task(Runnable reaction) {
		return new FutureTask<>(reaction, null);
	}

	private static void await(FutureTask<Void> reaction) throws Exception {
		reaction.get(1, TimeUnit.MINUTES);
	}

	public static void main(String[] args) {
		JUnit.runAndExit(ListenerTests.class);
	}
}
