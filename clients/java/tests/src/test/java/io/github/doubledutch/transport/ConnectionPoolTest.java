package io.github.doubledutch.transport;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertSame;

import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.NavigableMap;
import java.util.TreeMap;
import org.junit.jupiter.api.Test;

/** For how long a pool keeps its idle connections, in virtual time. */
class ConnectionPoolTest {
	private final NavigableMap<Double, Runnable> timers = new TreeMap<>();
	private final List<String> closed = new ArrayList<>();
	private double now;

	private final Clock clock = new Clock() {
		@Override
		public double now() {
			return now;
		}

		@Override
		public void sleep(double seconds) {
			double end = now + seconds;
			while (!timers.isEmpty() && timers.firstKey() <= end) {
				now = timers.firstKey();
				timers.pollFirstEntry().getValue().run();
			}
			now = end;
		}
	};

	private final ConnectionPool pool = new ConnectionPool(null, clock, (seconds, work) -> {
		double due = now + seconds;
		timers.put(due, work);
		return () -> timers.remove(due);
	});

	private Connection connection(String name) {
		return new Connection(new ByteStream() {
			@Override
			public boolean read(ByteBuffer to, NetworkWait wait) {
				throw new AssertionError("a pool does not wait");
			}

			@Override
			public void write(ByteBuffer data, NetworkWait wait) {
				throw new AssertionError("a pool does not write");
			}

			@Override
			public boolean isQuiet() {
				return !name.startsWith("dead");
			}

			@Override
			public void close() {
				closed.add(name);
			}
		}, "", "");
	}

	@Test
	void eachConnectionIsClosedWhenItHasBeenIdleForTooLong() throws InterruptedException {
		pool.put(connection("surplus"));
		Connection inUse = connection("in use");
		pool.put(inUse);
		clock.sleep(10);
		assertSame(inUse, pool.take());
		pool.put(inUse);

		clock.sleep(HttpTransport.MAX_IDLE - 11);
		assertEquals(List.of(), closed);
		clock.sleep(1);
		assertEquals(List.of("surplus"), closed);
		clock.sleep(10);
		assertEquals(List.of("surplus", "in use"), closed);
		assertNull(pool.take());
		assertEquals(0, timers.size());
	}

	@Test
	void everyConnectionThatTheServerHasClosedIsSkipped() {
		Connection usable = connection("usable");
		pool.put(usable);
		pool.put(connection("dead 1"));
		pool.put(connection("dead 2"));

		assertSame(usable, pool.take());
		assertEquals(List.of("dead 2", "dead 1"), closed);
	}

	/** A timer would keep its thread, and the class loader of an undeployed application. */
	@Test
	void closedPoolKeepsNoConnectionAndNoTimer() {
		pool.put(connection("older"));
		pool.put(connection("newer"));
		pool.close();
		pool.put(connection("returned later"));

		assertEquals(List.of("newer", "older", "returned later"), closed);
		assertEquals(0, timers.size());
	}
}
