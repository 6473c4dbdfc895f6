import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.Lock;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import javax.net.ssl.TrustManagerFactory;

/** Runs acquire/release cycles with jetcd. Each worker keeps one lease, which is etcd's best case. */
final class JetcdCycles {
	public static void main(String[] args) throws Exception {
		TrustManagerFactory trust = Cycles.trust();
		Client client = Client.builder().endpoints(args[2]).authority(URI.create(args[2]).getHost()).sslContext(tls -> tls.trustManager(trust)).build();
		long[] leases = new long[Integer.parseInt(args[1])];
		for (int i = 0; i < leases.length; i++) leases[i] = client.getLeaseClient().grant(3600).get().getID();
		Lock locks = client.getLockClient();
		Cycles.serve(leases.length, (worker, name) -> {
			ByteSequence key = locks.lock(ByteSequence.from(name, StandardCharsets.UTF_8), leases[worker]).get().getKey();
			locks.unlock(key).get();
		});
	}
}
