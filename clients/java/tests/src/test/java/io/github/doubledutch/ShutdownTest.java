package io.github.doubledutch;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.lang.reflect.Field;
import java.net.URL;
import java.net.URLClassLoader;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.locks.LockSupport;
import org.junit.jupiter.api.Test;

/** What is left when a program ends that holds a lock and waits for another one. */
class ShutdownTest extends SharedServer {
	/** The program. Its threads do not keep it alive. */
	static final class Program {
		private Program() {}

		public static void main(String[] arguments) throws Exception {
			DoubleDutch dd = DoubleDutch.connect(arguments[0]);
			dd.request("held " + arguments[1]).ttl(Duration.ofMinutes(10)).lock();
			dd.lockAsync("wanted");
			SharedServer.await("it waits", () -> dd.show("wanted").queueLength() > 0);
			// As Spring, which lets methods come to their end.
			if (arguments[1].equals("signal")) Runtime.getRuntime().addShutdownHook(new Thread(() -> LockSupport.parkNanos(6_000_000_000L)));
			System.out.println("ready");
			if (arguments[1].equals("exit")) System.exit(3);
			if (arguments[1].equals("signal")) Thread.sleep(Duration.ofMinutes(1).toMillis());
		}
	}

	@Test
	void itGivesBackWhatItHas() throws Exception {
		DoubleDutch dd = connect();
		try (Lease wanted = dd.lock("wanted")) {
			for (String end : List.of("return", "exit", "signal")) {
				Process program = run(end);
				assertEquals('r', program.getInputStream().read());
				if (end.equals("signal")) {
					assertTrue(dd.show("held signal").held());
					program.destroy();
				}
				program.waitFor();
				assertTrue(dd.show("held " + end).held(), "its threads may have worked to the very last");
				try (Lease next = dd.tryLock("held " + end, Duration.ofSeconds(20)).orElseThrow()) {
					next.check();
				}
				await("the place is given up", () -> dd.show("wanted").queueLength() == 0);
			}
			wanted.check();
		}
		assertFalse(dd.show("wanted").held());
	}

	private static Process run(String end) throws IOException {
		String java = ProcessHandle.current().info().command().orElseThrow();
		return new ProcessBuilder(java, "-XX:TieredStopAtLevel=1", "-cp", System.getProperty("java.class.path"), Program.class.getName(), server.url(), end)
				.redirectError(ProcessBuilder.Redirect.INHERIT).start();
	}

	/** Uses a class loader of its own, because other tests leave leases behind. */
	@Test
	void hookIsInstalledOnlyWhileALeaseIsHeld() throws Exception {
		URL[] classes = {DoubleDutch.class.getProtectionDomain().getCodeSource().getLocation()};
		try (URLClassLoader loader = new URLClassLoader(classes, ClassLoader.getPlatformClassLoader())) {
			Field field = loader.loadClass(ShutdownHook.class.getName()).getDeclaredField("THREAD");
			field.setAccessible(true);
			Thread hook = (Thread) field.get(null);
			Class<?> type = loader.loadClass(DoubleDutch.class.getName());
			try (var dd = (AutoCloseable) type.getMethod("connect", String[].class).invoke(null, (Object) new String[] {server.url()})) {
				var lease = (AutoCloseable) type.getMethod("lock", String.class, String[].class).invoke(dd, "hook", new String[0]);
				assertThrows(IllegalArgumentException.class, () -> Runtime.getRuntime().addShutdownHook(hook), "already installed");
				lease.close();
				assertFalse(Runtime.getRuntime().removeShutdownHook(hook));
			}
		}
	}
}
