import io.github.doubledutch.DoubleDutch;
import java.io.IOException;
import java.lang.management.ManagementFactory;
import java.lang.management.ThreadMXBean;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.atomic.LongAdder;

/** Runs acquire/release cycles with the Java client. See libraries.go for the protocol. */
public final class Cycles {
	private static final LongAdder count = new LongAdder();
	private static volatile boolean stopping;

	public static void main(String[] args) throws IOException, InterruptedException {
		Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
			error.printStackTrace();
			Runtime.getRuntime().halt(1);
		});
		// A cold JVM is so slow at TLS that many handshakes at once could exceed the default timeouts.
		Duration timeout = Duration.ofMinutes(1);
		DoubleDutch client = DoubleDutch.builder(args[1]).tryTimeout(timeout).retryTimeout(timeout).build();
		List<Thread> threads = new ArrayList<>();
		for (int i = 0; i < Integer.parseInt(args[0]); i++) {
			int worker = i;
			threads.add(new Thread(() -> work(client, worker)));
		}
		threads.forEach(Thread::start);
		ThreadMXBean jvm = ManagementFactory.getThreadMXBean();
		while (System.in.read() >= 0) System.out.println(count.sum() + " " + jvm.getTotalStartedThreadCount());
		stopping = true;
		for (Thread thread : threads) thread.join();
		System.exit(0);
	}

	private static void work(DoubleDutch client, int worker) {
		for (int n = 0; !stopping; n++) {
			client.lock("java/" + worker + "-" + n % 100).close();
			count.increment();
		}
	}
}
