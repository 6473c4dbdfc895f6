package clients;

import java.util.Map;
import java.util.concurrent.Executors;
import java.util.concurrent.atomic.AtomicInteger;
import org.redisson.Redisson;
import org.redisson.api.RLock;
import org.redisson.api.RedissonClient;
import org.redisson.client.RedisException;
import org.redisson.config.Config;

/** Holds one lock while 40 other threads lock and unlock, with Redisson's default settings except for the watchdog's timeout. */
final class RedissonWatchdog {
	private static final int THREADS = 40;
	private static final int MIN_CYCLES = 10 * THREADS;

	private RedissonWatchdog() {}

	public static void main(String[] arguments) {
		Check.run(arguments, Redisson.class.getPackage().getImplementationVersion(), Map.of("renew under contention", RedissonWatchdog::renew));
	}

	// A machine that stalls for two thirds of the timeout loses the lock even with Redis, so a loss only
	// leads to a longer timeout. A renewal that starves loses the lock with every timeout.
	private static void renew(String host, int port) throws InterruptedException {
		Check.that(keepsLock(host, port, 3_000) || keepsLock(host, port, 10_000) || keepsLock(host, port, 30_000), "the watchdog keeps a held lock");
	}

	private static boolean keepsLock(String host, int port, long timeoutMillis) throws InterruptedException {
		var config = new Config();
		config.setLockWatchdogTimeout(timeoutMillis).useSingleServer().setAddress("redis://" + host + ":" + port);
		RedissonClient redisson = Redisson.create(config);
		var threads = Executors.newFixedThreadPool(THREADS);
		var cycles = new AtomicInteger();
		try {
			for (int i = 0; i < THREADS; i++) {
				RLock lock = redisson.getLock("watchdog:" + timeoutMillis + ":" + i);
				threads.execute(() -> cycle(lock, cycles));
			}
			RLock held = redisson.getLock("watchdog:" + timeoutMillis + ":held");
			held.lock();
			long end = System.nanoTime() + 3 * timeoutMillis * 1_000_000;
			for (int first = cycles.get(); System.nanoTime() < end || cycles.get() < first + MIN_CYCLES; Thread.sleep(200)) {
				if (!held.isHeldByCurrentThread()) {
					return false;
				}
			}
			return true;
		} catch (RedisException e) { // a command has timed out
			e.printStackTrace();
			return false;
		} finally {
			threads.shutdownNow();
			redisson.shutdown();
		}
	}

	private static void cycle(RLock lock, AtomicInteger cycles) {
		try {
			while (true) {
				try {
					lock.lockInterruptibly();
					Thread.sleep(20);
					lock.unlock();
					cycles.incrementAndGet();
				} catch (RedisException | IllegalMonitorStateException e) {
					Thread.sleep(20); // after a stall; only the held lock is checked
				}
			}
		} catch (InterruptedException e) {
			Thread.currentThread().interrupt();
		}
	}
}
