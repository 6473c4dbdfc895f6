import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import org.junit.jupiter.api.Test;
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
		JUnit.runAndExit(ApplicationTests.class);
	}
}
