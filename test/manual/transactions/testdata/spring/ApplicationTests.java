import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.io.PrintWriter;
import org.junit.jupiter.api.Test;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;
import org.junit.platform.launcher.listeners.SummaryGeneratingListener;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.boot.test.context.SpringBootTest.WebEnvironment;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.transaction.annotation.Transactional;

/** The tests that the application's own developers would write. None of them commits a write. */
@SpringBootTest(classes = Main.class, webEnvironment = WebEnvironment.NONE)
public class ApplicationTests {
	@Autowired CounterService example;
	@Autowired LockInsideTransaction wrongOrder;
	@Autowired JdbcTemplate jdbc;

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

	public static void main(String[] args) {
		runAndExit(ApplicationTests.class);
	}

	static void runAndExit(Class<?> tests) {
		var request = LauncherDiscoveryRequestBuilder.request()
				.selectors(DiscoverySelectors.selectClass(tests))
				.build();
		var listener = new SummaryGeneratingListener();
		LauncherFactory.create().execute(request, listener);

		var summary = listener.getSummary();
		summary.printFailuresTo(new PrintWriter(System.out, true));
		System.out.println(summary.getTestsSucceededCount() + " tests passed");
		System.exit(summary.getTotalFailureCount() == 0 ? 0 : 1);
	}
}
