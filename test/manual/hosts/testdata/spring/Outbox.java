import io.github.doubledutch.Lease;
import java.util.concurrent.CountDownLatch;

/** The leader's work. */
public class Outbox {
	public void run(Lease lease, CountDownLatch stop) throws InterruptedException {
		System.out.println("leading");
		stop.await();
	}
}
