package io.github.doubledutch;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CountDownLatch;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** After a full heap, a lease is either renewed or reported as lost, unless it has been closed. */
class FullHeapTest extends SharedServer {
	/** Lets a lease and a session expire while its heap is full, and waits for their listeners. */
	static final class Application {
		private static Object[] rows;

		private Application() {}

		public static void main(String[] arguments) throws Exception {
			SkippingClock clock = new SkippingClock();
			DoubleDutch dd = DoubleDutch.builder(arguments[0]).clock(clock).ttl(SkippingClock.TTL).build();
			CountDownLatch losses = new CountDownLatch(2);
			dd.lock("alone").onLost(e -> losses.countDown());
			dd.session().lock("in a session").onLost(e -> losses.countDown());

			keepHeapFull(clock, SkippingClock.TTL);
			await(losses);
		}

		/** Fills the heap, skips some time, and frees the heap when the keeper has had to step. */
		static void keepHeapFull(SkippingClock clock, Duration skipped) throws InterruptedException {
			// The first call of a method can need memory.
			clock.skip(Duration.ZERO);
			Thread.sleep(0);

			fillHeap();
			clock.skip(skipped);
			for (int i = 0; i < 4; i++) { // outlasts the interval between two steps
				fillHeap();
				Thread.sleep(300);
			}
			rows = null;
		}

		private static void fillHeap() {
			for (int size = 4096; size > 0; size /= 64) {
				try {
					for (;;) {
						Object[] row = new Object[size];
						row[0] = rows;
						rows = row;
					}
				} catch (OutOfMemoryError e) {
					// A smaller row may still fit.
				}
			}
		}
	}

	/** Lets renewals become due while its heap is full, and waits until they have succeeded. */
	static final class Survivor {
		private Survivor() {}

		public static void main(String[] arguments) throws Exception {
			SkippingClock clock = new SkippingClock();
			DoubleDutch dd = DoubleDutch.builder(arguments[0]).clock(clock).ttl(SkippingClock.TTL).build();
			List<Kept> held = List.of(dd.lock("survivor"), dd.session());
			Duration untilRenewal = SkippingClock.TTL.dividedBy(3);
			BooleanSupplier areRenewed = () -> held.stream().allMatch(kept -> kept.remaining().toMinutes() > 50);

			clock.skip(untilRenewal);
			await("the first renewal has succeeded", areRenewed);
			Application.keepHeapFull(clock, untilRenewal);
			await("the renewals have resumed", areRenewed);
		}
	}

	/** Closes a lease and a session while its heap is full, as try-with-resources does after the error. */
	static final class Closer {
		private Closer() {}

		public static void main(String[] arguments) {
			DoubleDutch dd = DoubleDutch.builder(arguments[0]).ttl(LONG_TTL).build();
			Duration delay = Duration.ofSeconds(1);

			for (boolean fillsHeap : List.of(false, true)) { // the first call of a method can need memory
				close(dd.lock("closed"), Lease::close, fillsHeap);
				close(dd.lock("closed later " + fillsHeap), lease -> lease.closeLater(delay), fillsHeap);
				close(dd.session(), Session::close, fillsHeap);
			}
		}

		private static <T extends Kept> void close(T kept, Consumer<T> close, boolean fillsHeap) {
			try {
				if (fillsHeap) Application.fillHeap();
				close.accept(kept);
			} catch (VirtualMachineError | LinkageError e) {
				// The release may not have been sent.
			}

			Application.rows = null;
			if (kept.renewer.needsKeeper(kept.context.clock().now())) throw new AssertionError(kept + " is still renewed");
		}
	}

	@ParameterizedTest
	@Tag("slow")
	@ValueSource(classes = {Application.class, Survivor.class, Closer.class})
	void leaseIsRenewedOrReportedAfterAFullHeap(Class<?> application) throws Exception {
		ProcessBuilder command = ChildJvm.command(List.of("-XX:+UseG1GC", "-Xmx16m"), application, server.url());
		// The Makefile selects the serial collector, which leaves room for small objects.
		command.environment().remove("JAVA_TOOL_OPTIONS");

		Process process = command.redirectErrorStream(true).start();
		String output = new String(process.getInputStream().readAllBytes(), StandardCharsets.UTF_8);
		assertEquals(0, process.waitFor(), output);
	}

	@Test
	void renewalThatRanOutOfMemoryIsRetried() throws Exception {
		FakeNetwork network = new FakeNetwork();
		SkippingClock clock = new SkippingClock();
		DoubleDutch dd = network.client("a").clock(clock).ttl(SkippingClock.TTL).build();
		network.server = (to, request) -> {
			if (network.requests.size() == 2) throw new OutOfMemoryError("Java heap space");
			return FakeNetwork.success(request);
		};

		try (Lease lease = dd.lock("x")) {
			clock.skipToRenewal();
			await("the renewal is retried", () -> network.requests.size() > 2);
			lease.check();
		}
	}
}
