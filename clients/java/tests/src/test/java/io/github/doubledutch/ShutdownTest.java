package io.github.doubledutch;

import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.lang.reflect.Field;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Future;
import java.util.concurrent.locks.LockSupport;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

/** What happens to leases and waiters when the JVM shuts down. */
class ShutdownTest extends SharedServer {
	/**
	 * Holds one lock, waits for another, and exits. The client's threads must not keep it alive.
	 */
	static final class Application {
		private Application() {}

		public static void main(String[] arguments) throws Exception {
			DoubleDutch dd = DoubleDutch.connect(arguments[0]);
			dd.request("held " + arguments[1]).ttl(Duration.ofMinutes(10)).lock();
			dd.withLockAsync("wanted", _ -> new CompletableFuture<>());
			SharedServer.await("the waiter is queued", () -> dd.show("wanted").queueLength() > 0);
			// Like Spring, which lets running methods finish.
			if (arguments[1].equals("signal")) {
				Runtime.getRuntime().addShutdownHook(new Thread(() -> LockSupport.parkNanos(6_000_000_000L)));
			}
			System.out.println("ready");
			if (arguments[1].equals("exit")) System.exit(3);
			if (arguments[1].equals("signal")) Thread.sleep(Duration.ofMinutes(1).toMillis());
		}
	}

	@Test
	void exitEndsQueuePositionsButNoLease() throws Exception {
		DoubleDutch dd = connect();
		Map<String, Integer> exitCodes = Map.of("return", 0, "exit", 3, "signal", 143);
		try (Lease wanted = dd.lock("wanted")) {
			for (String exitMode : List.of("return", "exit", "signal")) {
				Process process = run(Application.class, exitMode);
				assertEquals('r', process.getInputStream().read());
				if (exitMode.equals("signal")) {
					assertTrue(dd.show("held signal").held());
					process.destroy();
				}
				assertEquals(exitCodes.get(exitMode), process.waitFor());
				// Only this shutdown outlasts every poll that began before it.
				if (exitMode.equals("signal")) assertNoUnlimitedWait("wanted");
				assertKeepsItsTtl("held " + exitMode);
				await("the waiter has left the queue", () -> dd.show("wanted").queueLength() == 0);
			}
			wanted.check();
		}
		assertFalse(dd.show("wanted").held());
	}

	/** Checks that a lease of ten minutes is neither released nor shortened. */
	private static void assertKeepsItsTtl(String name) {
		Duration left = server.holders(name).getFirst().expiresIn();
		assertTrue(left.toMinutes() >= 5, name + " expires in " + left);
	}

	/** A queue that becomes empty would not show this: the server also drops a waiter that has disconnected. */
	private static void assertNoUnlimitedWait(String name) {
		String lock = RawHttp.get(server.url() + "/v1/locks/" + name);
		assertTrue(lock.contains("\"gives_up_in\"") || lock.contains("\"queue_length\":0"), lock);
	}

	/** Waits for a lock in a thread for which the shutdown waits, as a graceful one does. */
	static final class Draining {
		private Draining() {}

		public static void main(String[] arguments) {
			CompletableFuture<Lease> request = new CompletableFuture<>();
			Runtime.getRuntime().addShutdownHook(new Thread(() -> {
				LockSupport.parkNanos(3_000_000_000L); // outlasts the client's own hook, and a short wait
				System.out.print("draining");
				System.out.print("served " + request.join().token());
				request.join().close();
			}));
			try {
				request.complete(DoubleDutch.connect(arguments[0]).lock(arguments[1]));
			} finally {
				request.cancel(false);
			}
		}
	}

	@Test
	void waiterKeepsItsPositionDuringTheShutdown() throws Exception {
		DoubleDutch dd = connect();
		Lease held = dd.lock("drained");
		Process process = run(Draining.class, "drained");
		await("the waiter is queued", () -> dd.show("drained").queueLength() > 0);
		CompletableFuture<Lease> later = lockInBackground(dd.request("drained"));
		await("the later waiter is queued", () -> dd.show("drained").queueLength() > 1);
		process.toHandle().destroy(); // unlike Process.destroy, this leaves its output open
		assertEquals('d', process.getInputStream().read());
		held.close();
		long laterToken;
		try (Lease lease = resultOf(later)) {
			laterToken = lease.token();
		}
		String output = new String(process.getInputStream().readAllBytes(), StandardCharsets.UTF_8);
		assertTrue(Long.parseLong(output.replace("rainingserved ", "")) < laterToken, "the later waiter was served first");
	}

	/** Waits for a lock. Another hook delays the shutdown by the given milliseconds. */
	static final class HaltedWaiter {
		private HaltedWaiter() {}

		public static void main(String[] arguments) throws Exception {
			DoubleDutch dd = DoubleDutch.builder(arguments[0]).ttl(Duration.ofMinutes(10)).build();
			// Loads the classes that the client's hook needs, for which a busy machine would lack the time.
			dd.lock("warm-up").closeAsync().join();
			Runtime.getRuntime().addShutdownHook(new Thread(() -> LockSupport.parkNanos(1_000_000 * Long.parseLong(arguments[1]))));
			dd.lock(arguments[1]);
		}
	}

	@ParameterizedTest
	@ValueSource(strings = {"0", "2000"})
	void lockDoesNotPassToAWaiterOfTheHaltedJvm(String delay) throws Exception {
		DoubleDutch dd = connect();
		Lease held = dd.lock(delay);
		Process process = run(HaltedWaiter.class, delay);
		await("the waiter is queued", () -> dd.show(delay).queueLength() > 0);
		process.destroy();
		process.waitFor();

		held.closeLater(Duration.ofSeconds(3)); // after the shortened wait, and before the usual grace period
		dd.tryLock(delay, Duration.ofMinutes(1)).orElseThrow().close();
	}

	/** Prints the wait that an acquire asks for during the shutdown. Its server is a fake. */
	static final class Waiter {
		private Waiter() {}

		public static void main(String[] arguments) {
			Runtime.getRuntime().addShutdownHook(new Thread(() -> {
				FakeNetwork network = new FakeNetwork();
				DoubleDutch.Builder builder = network.client("a");
				if (arguments[1].endsWith("S")) builder.shutdownTtl(Duration.parse(arguments[1]));
				LockRequest request = builder.build().request("x");
				if (arguments[1].equals("own key")) request.key(DoubleDutch.newKey());
				if (arguments[1].equals("crowd")) {
					CountDownLatch waiting = new CountDownLatch(Acquisition.MAX_SHORTENED);
					FakeNetwork silent = new FakeNetwork();
					silent.server = (to, sent) -> {
						waiting.countDown();
						Thread.sleep(Long.MAX_VALUE);
						return null;
					};
					DoubleDutch crowd = silent.client("a").build();
					for (int i = 0; i < Acquisition.MAX_SHORTENED; i++) crowd.withLockAsync("x", CompletableFuture::completedFuture);
					assertDoesNotThrow(() -> await(waiting));
				} else {
					for (int i = 0; i < Acquisition.MAX_SHORTENED; i++) builder.build().lock("no longer waits");
				}
				network.requests.clear();
				request.lock();
				System.out.print(network.requests.getFirst().body().get("wait"));
			}));
		}
	}

	@ParameterizedTest
	@CsvSource({"default, 1.5", "own key, -1", "crowd, -1", "PT20S, 10", "PT1S, 1.5", "PT99999999S, 15"})
	void waitDuringTheShutdown(String kind, double want) throws Exception {
		byte[] output = run(Waiter.class, kind).getInputStream().readAllBytes();
		assertEquals(want, Double.parseDouble(new String(output, StandardCharsets.UTF_8)));
	}

	/** Exits as soon as it has started a release in the background. */
	static final class Finished {
		private Finished() {}

		public static void main(String[] arguments) {
			DoubleDutch dd = DoubleDutch.builder(arguments[0]).ttl(Duration.ofMinutes(10)).build();
			dd.lock("warm-up").closeAsync().join();

			dd.lock(arguments[1]).closeAsync();
			System.exit(0);
		}
	}

	@Test
	void exitSendsTheReleaseOfFinishedWork() throws Exception {
		assertEquals(0, run(Finished.class, "finished").waitFor());
		await("the lock is free", () -> server.holders("finished").isEmpty());
	}

	/** Closes its job in a shutdown hook, as Spring does. The job's work exits. */
	static final class ExitingJob {
		private ExitingJob() {}

		public static void main(String[] arguments) {
			CompletableFuture<Job> job = new CompletableFuture<>();
			Runtime.getRuntime().addShutdownHook(new Thread(() -> job.join().close()));

			TaskRequest task = DoubleDutch.connect(arguments[0]).task(arguments[1]);
			job.complete(task.every(Duration.ofHours(1)).schedule(() -> System.exit(3)));
		}
	}

	@Test
	void closingAJobDoesNotWaitForWorkThatExits() throws Exception {
		Process process = run(ExitingJob.class, "exiting");
		try {
			await("the JVM has exited", () -> !process.isAlive());
			assertEquals(3, process.exitValue());
		} finally {
			process.destroyForcibly();
		}
	}

	private static Process run(Class<?> application, String argument) throws IOException {
		return ChildJvm.command(List.of(), application, server.url(), argument).start();
	}

	/** Uses a class loader of its own, because other tests leave waiters behind. */
	@Test
	void hookIsInstalledOnlyWhileACallWaits() throws Exception {
		URL[] classes = {DoubleDutch.class.getProtectionDomain().getCodeSource().getLocation()};
		try (URLClassLoader loader = new URLClassLoader(classes, ClassLoader.getPlatformClassLoader())) {
			Field field = loader.loadClass(ShutdownHook.class.getName()).getDeclaredField("THREAD");
			field.setAccessible(true);
			Thread hook = (Thread) field.get(null);
			Class<?> type = loader.loadClass(DoubleDutch.class.getName());
			try (var dd = (AutoCloseable) type.getMethod("connect", String[].class).invoke(null, (Object) new String[] {server.url()})) {
				Lease held = connect().lock("hook");
				Future<?> waiter = Background.start(
						() -> type.getMethod("lock", String.class, String[].class).invoke(dd, "hook", new String[0]), _ -> {});
				server.awaitWaiters("hook", 1);
				assertThrows(IllegalArgumentException.class, () -> Runtime.getRuntime().addShutdownHook(hook),
						"already installed");

				held.close();
				var lease = (AutoCloseable) resultOf(waiter);
				assertFalse(Runtime.getRuntime().removeShutdownHook(hook));
				lease.close();
			}
		}
	}
}
