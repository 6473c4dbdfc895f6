import io.github.doubledutch.Lease;
import java.util.concurrent.CountDownLatch;

class Orders {
	static void consume(Lease lease, CountDownLatch stop) throws InterruptedException {
		System.out.println("leading");
		stop.await();
	}
}
