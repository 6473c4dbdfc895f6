package io.github.doubledutch.transport;

import static io.github.doubledutch.SharedServer.resultOf;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.net.SocketTimeoutException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

class NetworkWaitTest {
	private final BusyThreads busy = new BusyThreads();

	/** The first waits end while the attempt has time left, as they do if the queue has moved meanwhile. */
	@Test
	void operationIsRepeatedWhileTimeIsLeft() {
		AtomicInteger calls = new AtomicInteger();
		NetworkWait wait = new NetworkWait(busy, () -> 3 - calls.get());

		assertThrows(SocketTimeoutException.class, () -> wait.await(() -> {
			calls.incrementAndGet();
			throw new SocketTimeoutException();
		}));
		assertEquals(3, calls.get());
	}

	@Test
	void threadIsBusyExceptWhileItWaits() throws Exception {
		NetworkWait wait = new NetworkWait(busy, () -> 1);

		assertEquals(1, busy.run(busy::count));
		assertEquals(0, busy.run(() -> wait.await(busy::count)));
		assertEquals(0, busy.count());
	}

	/** The sleep stands for a wait for a carrier. The attempt's own clock is paused. */
	@ParameterizedTest
	@ValueSource(booleans = {false, true})
	void lateWakeUpPostponesTheTimeoutOnlyInAVirtualThread(boolean isVirtual) throws Exception {
		Clock stopped = new Clock() {
			@Override
			public double now() {
				return 0;
			}

			@Override
			public void sleep(double seconds) {}
		};
		QueueWait attempt = QueueWait.within(3);
		attempt.start(stopped, 0, 3, 3);
		attempt.awaitAdmission(new ConnectionQueue(stopped, watcher -> {}, 1).enter(Lane.OTHER, false));

		FutureTask<?> connecting = new FutureTask<>(() -> NetworkWait.whileConnecting(busy, attempt).await(() -> {
			Thread.sleep(250);
			return null;
		}));
		(isVirtual ? Thread.ofVirtual() : Thread.ofPlatform()).start(connecting);
		resultOf(connecting);

		assertEquals(isVirtual, attempt.remaining() > 3.1);
	}
}
