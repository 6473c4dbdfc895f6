package jpa;

import io.github.doubledutch.Fence;
import io.github.doubledutch.Lease;
import io.github.doubledutch.springboot.CurrentLock;
import io.github.doubledutch.springboot.WithLock;
import java.sql.Connection;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.stereotype.Service;
import org.springframework.transaction.annotation.Transactional;

/** The guide's annotated example with JPA, which sends its write only during the commit. */
@Service
public class JpaCounterService {
	private final JdbcTemplate jdbc;
	private final Counters counters;

	JpaCounterService(JdbcTemplate jdbc, Counters counters) {
		this.jdbc = jdbc;
		this.counters = counters;
	}

	@WithLock(name = "counter", waitAtMost = "1m")
	@Transactional
	public void increment() {
		Lease lease = CurrentLock.lease();
		jdbc.execute((Connection db) -> {
			Fence.POSTGRESQL.take(db, lease.name(), lease.token());
			return null;
		});

		counters.findById(1).orElseThrow().increment();
	}
}
