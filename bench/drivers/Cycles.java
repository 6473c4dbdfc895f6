import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStream;
import java.io.InputStreamReader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import javax.net.ssl.TrustManagerFactory;

/** The loop that the Java drivers share. See driver.go for the protocol. */
interface Cycles {
	/** Acquires and releases one lock. */
	void cycle(int worker, String name) throws Exception;

	static void serve(int workers, Cycles library) {
		BufferedReader in = new BufferedReader(new InputStreamReader(System.in));
		ExecutorService threads = Executors.newFixedThreadPool(workers);
		try {
			for (String line; (line = in.readLine()) != null; ) {
				long end = System.nanoTime() + (long) (Double.parseDouble(line) * 1e9);
				List<Future<Long>> counts = new ArrayList<>();
				for (int i = 0; i < workers; i++) {
					int worker = i;
					counts.add(threads.submit(() -> work(library, worker, end)));
				}
				long cycles = 0;
				for (Future<Long> count : counts) cycles += count.get();
				System.out.println(cycles);
			}
		} catch (Exception e) {
			e.printStackTrace();
			Runtime.getRuntime().halt(1);
		}
		System.exit(0);
	}

	private static long work(Cycles library, int worker, long end) throws Exception {
		long cycles = 0;
		for (; System.nanoTime() - end < 0; cycles++) library.cycle(worker, "java/" + worker + "-" + cycles % 100);
		return cycles;
	}

	/** Returns trust in the CA of the servers. */
	static TrustManagerFactory trust() throws GeneralSecurityException, IOException {
		KeyStore store = KeyStore.getInstance(KeyStore.getDefaultType());
		store.load(null);
		try (InputStream ca = Files.newInputStream(Path.of(System.getenv("DOUBLEDUTCH_CA_CERT")))) {
			store.setCertificateEntry("ca", CertificateFactory.getInstance("X.509").generateCertificate(ca));
		}
		TrustManagerFactory trust = TrustManagerFactory.getInstance("PKIX");
		trust.init(store);
		return trust;
	}
}
