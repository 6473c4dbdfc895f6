package jobs;

import io.github.doubledutch.Fence;
import io.github.doubledutch.Lease;
import io.github.doubledutch.springboot.CurrentLock;
import io.github.doubledutch.springboot.WithLock;
import java.sql.Connection;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.stereotype.Service;
import org.springframework.transaction.annotation.Transactional;

/** Changes each account in one instance and thread at a time. */
@Service
public class Accounts {
	private final JdbcTemplate jdbc;

	Accounts(JdbcTemplate jdbc) {
		this.jdbc = jdbc;
	}

	/** Returns the new balance. If the lease is lost before the commit, the transaction rolls back. */
	@WithLock(name = "jobs/account", key = "#id")
	@Transactional
	public long deposit(long id, long amount) {
		takeFence();

		long balance = jdbc.queryForObject("SELECT balance FROM account WHERE id = ?", Long.class, id) + amount;
		jdbc.update("UPDATE account SET balance = ? WHERE id = ?", balance, id);
		return balance;
	}

	/** Keeps an instance that freezes at its commit from overwriting the next holder's balance. */
	private void takeFence() {
		Lease lease = CurrentLock.lease();
		jdbc.execute((Connection db) -> {
			Fence.SQLITE.take(db, lease.name(), lease.token());
			return null;
		});
	}
}
