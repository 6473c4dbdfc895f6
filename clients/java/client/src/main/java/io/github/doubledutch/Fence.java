package io.github.doubledutch;

import java.nio.charset.StandardCharsets;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;

/**
 * Keeps late writers out of a SQL database. A table keeps the newest token that was seen for each resource:
 *
 * <pre>{@code
 * try (Lease lease = dd.lock("reports")) {
 *     Fence.POSTGRESQL.write(db, "reports", lease.token(), () -> update(db, total));
 * }
 * }</pre>
 *
 * <p>When a transaction with a token has been committed, none with an older token for that resource is committed any more. In return, everybody who
 * writes what the lock protects does it so, under the same name of the resource, and reads what a decision is based on in the same transaction. The
 * clients for Go, Python and TypeScript use the same tables.
 */
public final class Fence {
	private static final long MAX_TOKEN = (1L << 53) - 1;

	/** For PostgreSQL. */
	public static final Fence POSTGRESQL = new Fence("CREATE TABLE IF NOT EXISTS {table} (resource text COLLATE \"C\" PRIMARY KEY, token bigint NOT NULL)",
			"INSERT INTO {table} AS f (resource, token) VALUES (?, ?) ON CONFLICT (resource) DO UPDATE SET token = EXCLUDED.token WHERE f.token <= EXCLUDED.token",
			"SELECT token FROM {table} WHERE resource = ? FOR UPDATE", "doubledutch_fence");
	/** For MySQL and MariaDB. */
	public static final Fence MYSQL = new Fence("CREATE TABLE IF NOT EXISTS {table} (resource VARBINARY(512) PRIMARY KEY, token BIGINT NOT NULL) ENGINE = InnoDB",
			"INSERT INTO {table} (resource, token) VALUES (?, ?) ON DUPLICATE KEY UPDATE token = GREATEST(token, ?)",
			"SELECT token FROM {table} WHERE resource = ? FOR UPDATE", "doubledutch_fence");
	/** For SQLite. */
	public static final Fence SQLITE = new Fence("CREATE TABLE IF NOT EXISTS {table} (resource TEXT PRIMARY KEY, token INTEGER NOT NULL) WITHOUT ROWID",
			"INSERT INTO {table} (resource, token) VALUES (?, ?) ON CONFLICT (resource) DO UPDATE SET token = max(token, excluded.token)",
			"SELECT token FROM {table} WHERE resource = ?", "doubledutch_fence");

	final String schema;
	final String raise;
	final String read;
	private final String table;
	/** MySQL compares text without case, so that it gets bytes. And it wants the token twice. */
	private final boolean isMysql;

	private Fence(String schema, String raise, String read, String table) {
		isMysql = schema.contains("InnoDB");
		this.schema = schema;
		this.raise = raise;
		this.read = read;
		this.table = table;
	}

	/** Returns the fence that keeps its tokens in another table. The name is put into SQL as it is: it must not come from outside. */
	public Fence in(String otherTable) {
		return new Fence(schema, raise, read, otherTable);
	}

	/** Creates the table if it is not there. */
	public void create(Connection db) throws SQLException {
		try (Statement statement = db.createStatement()) {
			statement.execute(schema.replace("{table}", table));
		}
		if (!db.getAutoCommit()) db.commit();
	}

	/**
	 * What writes.
	 *
	 * @param <E> what it throws
	 */
	@FunctionalInterface
	public interface Writing<E extends Exception> {
		/** Writes, in the transaction that has begun, and neither commits nor rolls back. */
		void run() throws E;
	}

	/**
	 * Writes in a transaction that is committed only if the token is the newest that the resource has seen, or newer. After any exception nothing is
	 * written, but for one of the commit itself, after which nobody knows. Others for the resource wait meanwhile, so it should be brief.
	 *
	 * @throws StaleTokenException if the resource has seen a newer token; then {@code writing} was not called
	 */
	public <E extends Exception> void write(Connection db, String resource, long token, Writing<E> writing) throws SQLException, E {
		boolean wasAutoCommit = db.getAutoCommit();
		db.setAutoCommit(false);
		try {
			take(db, resource, token);
			writing.run();
			db.commit();
		} catch (Throwable e) {
			try {
				db.rollback();
				db.setAutoCommit(wasAutoCommit);
			} catch (SQLException rollbackError) { // what a lost connection has begun, the database rolls back
				e.addSuppressed(rollbackError);
			}
			throw e;
		}
		db.setAutoCommit(wasAutoCommit);
	}

	/**
	 * Begins a transaction that somebody else ends, as Spring does. It must come before every other statement whose result matters.
	 *
	 * @throws StaleTokenException if the resource has seen a newer token; then the transaction must be rolled back
	 */
	public void take(Connection db, String resource, long token) throws SQLException {
		if (token < 1 || token > MAX_TOKEN) throw new IllegalArgumentException(token + " is no fencing token");
		if (db.getAutoCommit()) throw new IllegalStateException("the connection commits each statement by itself: set autoCommit to false");
		try (PreparedStatement statement = prepare(db, raise, resource)) {
			statement.setLong(2, token);
			if (isMysql) statement.setLong(3, token);
			statement.executeUpdate();
		}
		try (PreparedStatement statement = prepare(db, read, resource); ResultSet newest = statement.executeQuery()) {
			newest.next();
			if (newest.getLong(1) != token) throw new StaleTokenException(resource, token, newest.getLong(1));
		}
	}

	private PreparedStatement prepare(Connection db, String sql, String resource) throws SQLException {
		PreparedStatement statement = db.prepareStatement(sql.replace("{table}", table));
		if (isMysql) statement.setBytes(1, resource.getBytes(StandardCharsets.UTF_8));
		else statement.setString(1, resource);
		return statement;
	}
}
