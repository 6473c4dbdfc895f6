package clients;

/** MariaDB's driver. */
final class MariaDB {
	private MariaDB() {}

	public static void main(String[] arguments) {
		Check.run(arguments, org.mariadb.jdbc.util.VersionFactory.getInstance().getVersion(), new Jdbc("jdbc:mariadb:").operations());
	}
}
