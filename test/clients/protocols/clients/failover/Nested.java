import java.io.FileInputStream;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.util.Scanner;
import javax.net.ssl.TrustManagerFactory;
import org.redisson.Redisson;
import org.redisson.config.Config;

/** The client of TestRetriedNestedUnlock, for Redisson 3.29. It runs one command per line of input. */
final class Nested {
	private Nested() {}

	/** The arguments are the host, the CA's file and the lock's name. */
	public static void main(String[] arguments) {
		try {
			run(arguments);
		} catch (Throwable e) {
			e.printStackTrace();
		}
		System.exit(0); // Redisson's threads would keep the process alive
	}

	private static void run(String[] arguments) throws Exception {
		var config = new Config();
		config.useSingleServer().setAddress("rediss://" + arguments[0] + ":6379").setPassword(System.getenv("ACCESS_TOKEN"))
				.setConnectionMinimumIdleSize(1)
				.setTimeout(10_000).setRetryAttempts(20) // so that a slow machine causes no other retry, and none too few
				.setSslTrustManagerFactory(trusting(arguments[1]));
		var redisson = Redisson.create(config);
		var lock = redisson.getLock(arguments[2]);
		System.out.println(redisson.getId() + ":" + Thread.currentThread().getId());
		for (var input = new Scanner(System.in); input.hasNextLine();) {
			if (input.nextLine().equals("unlock")) {
				lock.unlock();
				System.out.println("unlocked");
			} else {
				lock.lock();
				System.out.println("locked");
			}
		}
	}

	private static TrustManagerFactory trusting(String caFile) throws Exception {
		var store = KeyStore.getInstance(KeyStore.getDefaultType());
		store.load(null, null);
		try (var pem = new FileInputStream(caFile)) {
			store.setCertificateEntry("ca", CertificateFactory.getInstance("X.509").generateCertificate(pem));
		}
		var factory = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
		factory.init(store);
		return factory;
	}
}
