import io.github.doubledutch.DoubleDutch;
import java.time.Duration;

/** Runs acquire/release cycles with the Java client. */
final class DoubleDutchCycles {
	public static void main(String[] args) {
		// A cold JVM is so slow at TLS that many handshakes at once could exceed the default timeouts.
		Duration timeout = Duration.ofMinutes(1);
		DoubleDutch client = DoubleDutch.builder(args[2]).tryTimeout(timeout).retryTimeout(timeout).build();
		Cycles.serve(Integer.parseInt(args[1]), (worker, name) -> client.lock(name).close());
	}
}
