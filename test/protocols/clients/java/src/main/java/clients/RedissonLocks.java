package clients;

import java.util.LinkedHashMap;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.stream.IntStream;
import org.redisson.Redisson;
import org.redisson.api.RLock;
import org.redisson.api.RedissonClient;
import org.redisson.config.Config;

/** The RLock of Redisson, with its default settings for a single server. */
final class RedissonLocks {
	private RedissonLocks() {}

	public static void main(String[] arguments) throws Exception {
		var operations = new LinkedHashMap<String, Check.Operation>();
		operations.put("lock", RedissonLocks::lock);
		operations.put("wait", RedissonLocks::waiting);
		operations.put("count", RedissonLocks::count);
		operations.put("renew", RedissonLocks::renew);
		operations.put("expiry", RedissonLocks::expiry);
		operations.put("force", RedissonLocks::force);
		Check.run(arguments, Redisson.class.getPackage().getImplementationVersion(), operations);
	}

	private static RedissonClient connect(String host, int port) {
		return Redisson.create(config(host, port));
	}

	private static Config config(String host, int port) {
		var config = new Config();
		config.useSingleServer().setAddress("redis://" + host + ":" + port);
		return config;
	}

	private static void lock(String host, int port) throws Exception {
		RedissonClient redisson = connect(host, port), another = connect(host, port);
		var mine = redisson.getLock("redisson:lock");
		mine.lock();
		Check.that(mine.isLocked() && mine.isHeldByCurrentThread(), "a free lock is granted");
		Check.that(!another.getLock("redisson:lock").tryLock(), "a held one is not");
		Check.that(inAnotherThread(() -> !mine.tryLock()), "nor to another thread");
		Check.that(inAnotherThread(() -> refusesUnlock(mine)), "another thread cannot release it");
		mine.unlock();
		Check.that(!mine.isLocked() && refusesUnlock(mine), "it is released once");
		another.shutdown();
		redisson.shutdown();
	}

	private static void waiting(String host, int port) throws Exception {
		RedissonClient redisson = connect(host, port), another = connect(host, port);
		var first = redisson.getLock("redisson:wait");
		var second = another.getLock("redisson:wait");
		first.lock(10, TimeUnit.MINUTES);
		Check.that(!second.tryLock(200, TimeUnit.MILLISECONDS), "a wait ends");
		long thread = Thread.currentThread().getId();
		Check.soon(() -> first.unlockAsync(thread).get());
		// Without a message that wakes it, it would wait until the ten minutes are over.
		Check.that(second.tryLock(5, TimeUnit.MINUTES), "a client that waits gets it");
		second.unlock();
		another.shutdown();
		redisson.shutdown();
	}

	private static void count(String host, int port) {
		var redisson = connect(host, port);
		var mine = redisson.getLock("redisson:count");
		mine.lock();
		Check.that(mine.tryLock() && mine.getHoldCount() == 2, "its holder gets it again");
		mine.unlock();
		Check.that(mine.isHeldByCurrentThread() && mine.getHoldCount() == 1, "it is released as often as it was taken");
		mine.unlock();
		Check.that(!mine.isLocked(), "then it is free");
		redisson.shutdown();
	}

	private static void renew(String host, int port) throws Exception {
		var config = config(host, port);
		config.setLockWatchdogTimeout(3_000);
		var redisson = Redisson.create(config);
		// More than are renewed with one command.
		var locks = IntStream.range(0, 150).mapToObj(i -> redisson.getLock("redisson:renew:" + i)).toList();
		locks.forEach(RLock::lock);
		for (var lock : List.of(locks.get(0), locks.get(149))) {
			for (long before = Long.MAX_VALUE, now = lock.remainTimeToLive(); now <= before; now = lock.remainTimeToLive()) {
				Check.that(now > 0, "the lock lasts until it is renewed");
				before = now;
				Thread.sleep(10);
			}
		}
		locks.forEach(RLock::unlock);
		redisson.shutdown();
	}

	private static void expiry(String host, int port) throws Exception {
		var redisson = connect(host, port);
		var mine = redisson.getLock("redisson:expiry");
		mine.lock(100, TimeUnit.MILLISECONDS);
		Check.that(inAnotherThread(() -> mine.tryLock(5, TimeUnit.MINUTES)), "another thread gets it when it expires");
		Check.that(refusesUnlock(mine), "its holder cannot release it any more");
		redisson.shutdown();
	}

	private static void force(String host, int port) throws Exception {
		var redisson = connect(host, port);
		var mine = redisson.getLock("redisson:force");
		mine.lock();
		Check.that(inAnotherThread(mine::forceUnlock) && !mine.isLocked(), "anybody can end it by force");
		redisson.shutdown();
	}

	private static boolean refusesUnlock(RLock lock) {
		try {
			lock.unlock();
			return false;
		} catch (IllegalMonitorStateException e) {
			return true;
		}
	}

	private static boolean inAnotherThread(Check.Question question) throws Exception {
		return CompletableFuture.supplyAsync(() -> {
			try {
				return question.ask();
			} catch (Exception e) {
				throw new IllegalStateException(e);
			}
		}).get();
	}
}
