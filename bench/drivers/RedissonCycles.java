import org.redisson.Redisson;
import org.redisson.api.RLock;
import org.redisson.api.RedissonClient;
import org.redisson.config.Config;

/** Runs acquire/release cycles with Redisson. */
final class RedissonCycles {
	public static void main(String[] args) throws Exception {
		Config config = new Config();
		config.setSslTrustManagerFactory(Cycles.trust());
		config.useSingleServer().setAddress(args[2]).setConnectTimeout(60_000).setTimeout(60_000); // for a cold JVM
		RedissonClient client = Redisson.create(config);
		Cycles.serve(Integer.parseInt(args[1]), (worker, name) -> {
			RLock lock = client.getLock(name);
			lock.lock();
			lock.unlock();
		});
	}
}
