package io.github.doubledutch;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.github.doubledutch.transport.JsonObject;
import java.nio.file.Files;
import java.nio.file.Path;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class FenceTest {
	@TempDir
	Path directory;

	/** All clients must use the same table and statements. */
	@Test
	void statementsMatchTheOtherClients() throws Exception {
		JsonObject dialects = JsonObject.read(Files.readString(Path.of("../../../test/cases/fencing.json"))).object("dialects");
		Map<String, Fence> fences = Map.of("postgresql", Fence.POSTGRESQL, "mysql", Fence.MYSQL, "sqlite", Fence.SQLITE);
		assertEquals(dialects.all().keySet(), fences.keySet());
		fences.forEach((name, fence) -> {
			JsonObject expected = dialects.object(name);
			List<String> shared = List.of(expected.text("schema"), expected.text("raise").replaceAll("\\$\\d", "?"),
					expected.text("read").replaceAll("\\$\\d", "?"));
			assertEquals(shared, List.of(fence.schema, fence.raise, fence.read));
		});
	}

	private static void execute(Connection db, String sql) throws SQLException {
		try (Statement statement = db.createStatement()) {
			statement.execute(sql);
		}
	}

	@Test
	void staleWriterIsRejected() throws Exception {
		try (Connection db = DriverManager.getConnection("jdbc:sqlite:" + directory.resolve("db"))) {
			execute(db, "CREATE TABLE writes (word TEXT)");
			Fence fence = Fence.SQLITE.in("tokens");
			db.setAutoCommit(false);
			fence.create(db);
			db.rollback(); // create has committed
			db.setAutoCommit(true);
			fence.write(db, "reports", 7, () -> execute(db, "INSERT INTO writes VALUES ('seven')"));
			fence.write(db, "reports", 7, () -> execute(db, "INSERT INTO writes VALUES ('again')"));
			assertThrows(StaleTokenException.class,
					() -> fence.write(db, "reports", 6, () -> execute(db, "INSERT INTO writes VALUES ('late')")));
			fence.write(db, "others", 6, () -> execute(db, "INSERT INTO writes VALUES ('other')"));
			assertThrows(IllegalStateException.class, () -> fence.write(db, "reports", 9, () -> {
				execute(db, "INSERT INTO writes VALUES ('nine')");
				throw new IllegalStateException("half done");
			}));
			fence.write(db, "reports", 8, () -> execute(db, "INSERT INTO writes VALUES ('eight')"));
			String advice = assertThrows(IllegalStateException.class, () -> fence.take(db, "reports", 9)).getMessage();
			assertTrue(advice.contains("the connection of the transaction that writes"), advice);
			assertThrows(IllegalArgumentException.class, () -> fence.take(db, "reports", 0));
			assertTrue(db.getAutoCommit());
			try (Statement statement = db.createStatement(); ResultSet all = statement.executeQuery("SELECT group_concat(word) FROM writes")) {
				assertEquals("seven,again,other,eight", all.getString(1));
			}
			Connection lost = DriverManager.getConnection("jdbc:sqlite:" + directory.resolve("db"));
			assertThrows(IllegalStateException.class, () -> fence.write(lost, "reports", 9, () -> {
				lost.close();
				throw new IllegalStateException("the connection was lost");
			}));
		}
	}
}
