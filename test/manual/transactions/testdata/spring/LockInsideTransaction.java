import io.github.doubledutch.DoubleDutch;
import io.github.doubledutch.Lease;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.transaction.annotation.Transactional;

/** Increments the counter in the wrong order: it would release the lock before the commit. */
public class LockInsideTransaction {
	private final DoubleDutch dd;
	private final JdbcTemplate jdbc;

	public LockInsideTransaction(DoubleDutch dd, JdbcTemplate jdbc) {
		this.dd = dd;
		this.jdbc = jdbc;
	}

	@Transactional
	public void increment() {
		try (Lease lease = dd.lock("counter")) {
			int value = jdbc.queryForObject("SELECT value FROM counter WHERE id = 1", Integer.class);
			jdbc.update("UPDATE counter SET value = ? WHERE id = 1", value + 1);
		}
	}
}
