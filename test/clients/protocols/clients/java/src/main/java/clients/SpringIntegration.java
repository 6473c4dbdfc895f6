package clients;

import java.util.LinkedHashMap;
import java.util.concurrent.TimeUnit;
import org.springframework.data.redis.connection.jedis.JedisConnectionFactory;
import org.springframework.integration.redis.util.RedisLockRegistry;
import org.springframework.integration.redis.util.RedisLockRegistry.RedisLockType;

/** Spring Integration's RedisLockRegistry, through Jedis. */
final class SpringIntegration {
	private SpringIntegration() {}

	public static void main(String[] arguments) throws Exception {
		var operations = new LinkedHashMap<String, Check.Operation>();
		operations.put("lock", SpringIntegration::lock);
		operations.put("wait", (host, port) -> waiting(host, port, RedisLockType.SPIN_LOCK));
		operations.put("wait for a message", (host, port) -> waiting(host, port, RedisLockType.PUB_SUB_LOCK));
		operations.put("renew", SpringIntegration::renew);
		Check.run(arguments, RedisLockRegistry.class.getPackage().getImplementationVersion(), operations);
	}

	private static RedisLockRegistry connect(String host, int port, long expireAfter) {
		var connections = new JedisConnectionFactory(new org.springframework.data.redis.connection.RedisStandaloneConfiguration(host, port));
		connections.afterPropertiesSet();
		connections.start();
		return new RedisLockRegistry(connections, "spring", expireAfter);
	}

	private static void lock(String host, int port) {
		RedisLockRegistry mine = connect(host, port, 60_000), other = connect(host, port, 60_000);
		var held = mine.obtain("lock");
		held.lock();
		Check.that(held.tryLock(), "the lock is reentrant");
		Check.that(!other.obtain("lock").tryLock(), "another client is rejected");
		held.unlock();
		Check.that(!other.obtain("lock").tryLock(), "each acquire needs a release");
		held.unlock();
		Check.that(other.obtain("lock").tryLock(), "then it is free");
		other.obtain("lock").unlock();
	}

	private static void waiting(String host, int port, RedisLockType type) throws Exception {
		RedisLockRegistry mine = connect(host, port, 600_000), other = connect(host, port, 600_000);
		mine.setRedisLockType(type);
		other.setRedisLockType(type);
		String name = "wait " + type;
		Check.that(mine.obtain(name).tryLock(), "a free lock is granted");
		Check.that(!other.obtain(name).tryLock(200, TimeUnit.MILLISECONDS), "a wait times out");
		var waits = new Thread(() -> other.obtain(name).lock());
		waits.start();
		Thread.sleep(300);
		mine.obtain(name).unlock();
		waits.join();
		Check.that(!mine.obtain(name).tryLock(), "the client that waited holds it");
	}

	private static void renew(String host, int port) {
		var mine = connect(host, port, 60_000);
		mine.obtain("renew").lock();
		mine.renewLock("renew");
		mine.obtain("renew").unlock();
	}
}
