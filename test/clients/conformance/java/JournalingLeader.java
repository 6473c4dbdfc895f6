import static java.nio.charset.StandardCharsets.UTF_8;

import io.github.doubledutch.Lease;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.OutputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.concurrent.CountDownLatch;

/**
 * The function of the op "lead", which ../README.md defines.
 *
 * @param ends null to wait for the stop signal
 */
record JournalingLeader(String value, Path journal, Path hold, String ends) {
	private static final long POLL_MILLIS = 10;

	private interface Wait {
		void await() throws InterruptedException;
	}

	void run(Lease lease, CountDownLatch stop) throws IOException {
		note("begin");
		if (ends == null) {
			outlastInterrupts(lease, stop::await);
			note("stop");
		}

		outlastInterrupts(lease, () -> {
			while (Files.exists(hold)) Thread.sleep(POLL_MILLIS);
		});
		note("end");

		if ("fail".equals(ends)) throw new IOException("broker is down");
	}

	private void outlastInterrupts(Lease lease, Wait wait) throws IOException {
		for (;;) {
			try {
				wait.await();
				return;
			} catch (InterruptedException e) {
				if (lease.isHeld()) note("interrupted");
			}
		}
	}

	/** Uses a stream, because an interrupt would close a channel. */
	private void note(String event) throws IOException {
		try (OutputStream file = new FileOutputStream(journal.toFile(), true)) {
			file.write((value + " " + event + "\n").getBytes(UTF_8));
		}
	}
}
