package clients;

import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.sql.SQLTimeoutException;
import java.util.LinkedHashMap;
import java.util.Map;

/** GET_LOCK through a JDBC driver with its default settings. */
final class Jdbc {
	/** The start of the JDBC URL. */
	private final String scheme;
	private final String options;

	Jdbc(String scheme, String options) {
		this.scheme = scheme;
		this.options = options;
	}

	Map<String, Check.Operation> operations() {
		var operations = new LinkedHashMap<String, Check.Operation>();
		operations.put("lock", this::lock);
		operations.put("prepared statements", this::preparedStatements);
		operations.put("wait", this::waits);
		operations.put("statement timeout", this::timeOut);
		operations.put("end of connection", this::endOfConnection);
		return operations;
	}

	private Connection connect(String host, int port) throws SQLException {
		return DriverManager.getConnection(scheme + "//" + host + ":" + port + "/" + options, "worker", "");
	}

	private void lock(String host, int port) throws Exception {
		try (var mine = connect(host, port); var other = connect(host, port)) {
			Check.that(query(mine, "GET_LOCK('" + scheme + "lock', 0)") == 1, "a free lock is granted");
			Check.that(query(other, "GET_LOCK('" + scheme + "lock', 0)") == 0, "a held lock is not granted");
			Check.that(query(mine, "RELEASE_LOCK('" + scheme + "lock')") == 1, "it is released");
		}
	}

	private void preparedStatements(String host, int port) throws Exception {
		try (var mine = connect(host, port); var take = mine.prepareStatement("SELECT GET_LOCK(?, ?)")) {
			take.setString(1, scheme + "prepared");
			take.setInt(2, 0);
			for (int i = 0; i < 2; i++) {
				try (var answer = take.executeQuery()) {
					Check.that(answer.next() && answer.getBoolean(1), "the lock is granted");
				}
			}
			Check.that(query(mine, "RELEASE_ALL_LOCKS()") == 2, "both holds are released");
		}
	}

	private void waits(String host, int port) throws Exception {
		try (var mine = connect(host, port); var other = connect(host, port)) {
			Check.that(query(mine, "GET_LOCK('" + scheme + "wait', 0)") == 1, "a free lock is granted");
			Check.soon(() -> query(mine, "RELEASE_LOCK('" + scheme + "wait')"));
			Check.that(query(other, "GET_LOCK('" + scheme + "wait', 60)") == 1, "a waiter gets the lock");
		}
	}

	/** The driver ends the wait by KILL QUERY on a second connection. */
	private void timeOut(String host, int port) throws Exception {
		try (var mine = connect(host, port); var other = connect(host, port)) {
			Check.that(query(mine, "GET_LOCK('" + scheme + "time-out', 0)") == 1, "a free lock is granted");
			try (var statement = other.createStatement()) {
				statement.setQueryTimeout(1);
				var answer = statement.executeQuery("SELECT GET_LOCK('" + scheme + "time-out', 600)");
				Check.that(answer.next() && answer.getObject(1) == null, "an interrupted wait returns NULL"); // MariaDB
			} catch (SQLTimeoutException e) {
				// MySQL
			}
			Check.that(query(mine, "RELEASE_LOCK('" + scheme + "time-out')") == 1, "it is released");
			Check.that(query(other, "GET_LOCK('" + scheme + "time-out', 0)") == 1, "the other connection can be used");
		}
	}

	private void endOfConnection(String host, int port) throws Exception {
		try (var other = connect(host, port)) {
			try (var mine = connect(host, port)) {
				Check.that(query(mine, "GET_LOCK('" + scheme + "end', 0)") == 1, "a free lock is granted");
			}
			Check.that(query(other, "GET_LOCK('" + scheme + "end', 60)") == 1, "it is free when the connection has ended");
		}
	}

	static long query(Connection connection, String expression) throws SQLException {
		try (var statement = connection.createStatement(); var answer = statement.executeQuery("SELECT " + expression)) {
			answer.next();
			return answer.getLong(1);
		}
	}
}
