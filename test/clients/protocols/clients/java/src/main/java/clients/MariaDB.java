package clients;

/** MariaDB's driver. */
final class MariaDB {
	private MariaDB() {}

	public static void main(String[] arguments) {
		var operations = new Jdbc("jdbc:mariadb:", "?sslMode=disable").operations(); // the driver requires TLS by default
		Check.run(arguments, org.mariadb.jdbc.util.VersionFactory.getInstance().getVersion(), operations);
	}
}
