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

/** Redisson's RLock and RFencedLock, with the default settings for a single server. */
final class RedissonLocks {
	private RedissonLocks() {}

	public static void main(String[] arguments) throws Exception {
		var operations = new LinkedHashMap<String, Check.Operation>();
		operations.put("lock", RedissonLocks::lock);
		operations.put("wait", RedissonLocks::waiting);
		operations.put("reentrancy", RedissonLocks::count);
		operations.put("renew", RedissonLocks::renew);
		operations.put("expiry", RedissonLocks::expiry);
		operations.put("force unlock", RedissonLocks::force);
		operations.put("fencing token", RedissonLocks::fencingToken);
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
		Check.that(!another.getLock("redisson:lock").tryLock(), "a held lock is not granted");
		Check.that(inAnotherThread(() -> !mine.tryLock()), "another thread is rejected");
		Check.that(inAnotherThread(() -> rejectsUnlock(mine)), "another thread cannot release it");
		mine.unlock();
		Check.that(!mine.isLocked() && rejectsUnlock(mine), "it is released once");
		another.shutdown();
		redisson.shutdown();
	}

	private static void waiting(String host, int port) throws Exception {
		RedissonClient redisson = connect(host, port), another = connect(host, port);
		var first = redisson.getLock("redisson:wait");
		var second = another.getLock("redisson:wait");
		first.lock(10, TimeUnit.MINUTES);
		Check.that(!second.tryLock(200, TimeUnit.MILLISECONDS), "a wait times out");
		long thread = Thread.currentThread().getId();
		Check.soon(() -> first.unlockAsync(thread).get());
		// Without a pub/sub message, it would wait for the ten-minute TTL.
		Check.that(second.tryLock(5, TimeUnit.MINUTES), "a waiter gets the lock");
		second.unlock();
		another.shutdown();
		redisson.shutdown();
	}

	private static void count(String host, int port) {
		var redisson = connect(host, port);
		var mine = redisson.getLock("redisson:count");
		mine.lock();
		Check.that(mine.tryLock() && mine.getHoldCount() == 2, "the lock is reentrant");
		mine.unlock();
		Check.that(mine.isHeldByCurrentThread() && mine.getHoldCount() == 1, "each acquire needs a release");
		mine.unlock();
		Check.that(!mine.isLocked(), "then it is free");
		redisson.shutdown();
	}

	private static void renew(String host, int port) throws Exception {
		var config = config(host, port);
		config.setLockWatchdogTimeout(3_000);
		var redisson = Redisson.create(config);
		// More locks than Redisson renews in one command.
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
		Check.that(rejectsUnlock(mine), "its holder cannot release it any more");
		redisson.shutdown();
	}

	private static void force(String host, int port) throws Exception {
		var redisson = connect(host, port);
		var mine = redisson.getLock("redisson:force");
		mine.lock();
		Check.that(inAnotherThread(mine::forceUnlock) && !mine.isLocked(), "any thread can force an unlock");
		redisson.shutdown();
	}

	private static void fencingToken(String host, int port) {
		RedissonClient redisson = connect(host, port), another = connect(host, port);
		var mine = redisson.getFencedLock("redisson:fenced");
		var theirs = another.getFencedLock("redisson:fenced");
		long first = mine.lockAndGetToken();
		Check.that(first > 0 && mine.getToken() == first, "getToken returns the holder's token");
		Check.that(theirs.tryLockAndGetToken(100, TimeUnit.MILLISECONDS) == null, "a held lock is not granted");
		Check.that(mine.lockAndGetToken() >= first, "a reentrant acquire gets no smaller token");
		mine.unlock();
		mine.unlock();
		theirs.lock();
		Check.that(theirs.getToken() > first, "the next holder gets a greater token");
		theirs.unlock();
		another.shutdown();
		redisson.shutdown();
	}

	private static boolean rejectsUnlock(RLock lock) {
		try {
			lock.unlock();
			return false;
		} catch (IllegalMonitorStateException e) {
			return true;
		}
	}

	private static boolean inAnotherThread(Check.Condition condition) throws Exception {
		return CompletableFuture.supplyAsync(() -> {
			try {
				return condition.test();
			} catch (Exception e) {
				throw new IllegalStateException(e);
			}
		}).get();
	}
}
