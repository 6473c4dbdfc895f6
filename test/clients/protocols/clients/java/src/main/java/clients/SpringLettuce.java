package clients;

import java.util.LinkedHashMap;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executors;
import java.util.stream.IntStream;
import org.springframework.data.redis.connection.lettuce.LettuceConnectionFactory;
import org.springframework.integration.redis.util.RedisLockRegistry;

/** Spring Integration's RedisLockRegistry, with 50 threads that share one Lettuce connection. */
final class SpringLettuce {
	private interface Task {
		void run(int number) throws Exception;
	}

	private SpringLettuce() {}

	public static void main(String[] arguments) {
		var operations = new LinkedHashMap<String, Check.Operation>();
		operations.put("50 tasks contend", SpringLettuce::contend);
		operations.put("50 tasks renew", SpringLettuce::renew);
		Check.run(arguments, RedisLockRegistry.class.getPackage().getImplementationVersion(), operations);
	}

	private static LettuceConnectionFactory connect(String host, int port) {
		var connections = new LettuceConnectionFactory(host, port);
		connections.afterPropertiesSet();
		connections.start();
		return connections;
	}

	private static void runTasks(Task task) throws Exception {
		var calls = IntStream.range(0, 50).<Callable<Void>>mapToObj(i -> () -> {
			task.run(i);
			return null;
		}).toList();
		for (var result : Executors.newFixedThreadPool(calls.size()).invokeAll(calls)) {
			result.get();
		}
	}

	private static void contend(String host, int port) throws Exception {
		var connections = connect(host, port);
		Set<String> held = ConcurrentHashMap.newKeySet();
		runTasks(i -> {
			// Threads that share a registry would exclude each other without asking the server.
			var registry = new RedisLockRegistry(connections, "lettuce", 60_000);
			for (int round = 0; round < 2; round++) {
				String name = "contend:" + (i + round) % 10;
				var lock = registry.obtain(name);
				lock.lock();
				Check.that(held.add(name), "one task at a time holds " + name);
				Thread.sleep(1);
				held.remove(name);
				lock.unlock();
			}
		});
	}

	private static void renew(String host, int port) throws Exception {
		var registry = new RedisLockRegistry(connect(host, port), "lettuce", 10_000);
		runTasks(i -> {
			var lock = registry.obtain("renew:" + i);
			lock.lock();
			for (int round = 0; round < 10; round++) {
				registry.renewLock("renew:" + i); // throws if the lock was lost
			}
			lock.unlock();
		});
	}
}
