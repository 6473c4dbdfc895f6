package clients;

import java.time.Duration;
import java.time.Instant;
import java.util.LinkedHashMap;
import java.util.Optional;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.provider.redis.spring.RedisLockProvider;
import org.springframework.data.redis.connection.lettuce.LettuceConnectionFactory;

/** Tests ShedLock, which runs a scheduled task on one machine at a time, with Lettuce. */
final class ShedLock {
	private ShedLock() {}

	private static final Duration MINUTE = Duration.ofMinutes(1);

	public static void main(String[] arguments) throws Exception {
		var operations = new LinkedHashMap<String, Check.Operation>();
		operations.put("lock", ShedLock::lock);
		operations.put("renew", ShedLock::renew);
		operations.put("lockAtLeastFor", ShedLock::atLeast);
		Check.run(arguments, Check.version("net.javacrumbs.shedlock", "shedlock-core"), operations);
	}

	/** Two machines. */
	private record Machines(RedisLockProvider mine, RedisLockProvider other) {
		Machines(String host, int port) {
			this(connect(host, port), connect(host, port));
		}

		private static RedisLockProvider connect(String host, int port) {
			var connections = new LettuceConnectionFactory(host, port);
			connections.afterPropertiesSet();
			connections.start();
			return new RedisLockProvider(connections);
		}
	}

	private static Optional<SimpleLock> take(RedisLockProvider provider, String name, Duration atMost, Duration atLeast) {
		return provider.lock(new LockConfiguration(Instant.now(), name, atMost, atLeast));
	}

	private static void lock(String host, int port) {
		var machines = new Machines(host, port);
		var held = take(machines.mine, "lock", MINUTE, Duration.ZERO).orElseThrow();
		Check.that(take(machines.other, "lock", MINUTE, Duration.ZERO).isEmpty(), "a held lock is not granted");
		held.unlock();
		take(machines.other, "lock", MINUTE, Duration.ZERO).orElseThrow().unlock();
	}

	private static void renew(String host, int port) {
		var machines = new Machines(host, port);
		var longer = take(machines.mine, "renew", MINUTE, Duration.ZERO).orElseThrow().extend(Duration.ofHours(1), Duration.ZERO).orElseThrow();
		Check.that(take(machines.other, "renew", MINUTE, Duration.ZERO).isEmpty(), "it is still held");
		longer.unlock();
	}

	private static void atLeast(String host, int port) throws Exception {
		var machines = new Machines(host, port);
		take(machines.mine, "for long", Duration.ofHours(2), Duration.ofHours(1)).orElseThrow().unlock();
		Check.that(take(machines.other, "for long", MINUTE, Duration.ZERO).isEmpty(), "it stays held for lockAtLeastFor");
		take(machines.mine, "at least", Duration.ofHours(1), Duration.ofSeconds(1)).orElseThrow().unlock();
		Optional<SimpleLock> next;
		do {
			Thread.sleep(10);
			next = take(machines.other, "at least", MINUTE, Duration.ZERO);
		} while (next.isEmpty());
		next.get().unlock();
	}
}
