package clients;

import java.sql.DriverManager;

/** MySQL's own driver. */
final class ConnectorJ {
	private ConnectorJ() {}

	public static void main(String[] arguments) {
		var operations = new Jdbc("jdbc:mysql:", "").operations();
		operations.put("cursors", ConnectorJ::cursors);
		Check.run(arguments, com.mysql.cj.jdbc.Driver.class.getPackage().getImplementationVersion(), operations);
	}

	/** Many JDBC URLs enable cursors, for large result sets. */
	private static void cursors(String host, int port) throws Exception {
		var address = "jdbc:mysql://" + host + ":" + port + "/?useCursorFetch=true&defaultFetchSize=100";
		try (var mine = DriverManager.getConnection(address, "worker", "")) {
			Check.that(Jdbc.query(mine, "GET_LOCK('connector-j:cursors', 0)") == 1, "a free lock is granted");
		}
	}
}
