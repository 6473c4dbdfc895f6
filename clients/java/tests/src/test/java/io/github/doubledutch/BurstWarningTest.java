package io.github.doubledutch;

import static io.github.doubledutch.SharedServer.await;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.github.doubledutch.transport.Reply;
import java.io.File;
import java.io.IOException;
import java.lang.reflect.Method;
import java.net.URL;
import java.net.URLClassLoader;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.function.UnaryOperator;
import java.util.logging.Logger;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.function.Executable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

/** The warning about bursts, in virtual time. The TypeScript and asyncio clients have the same table. */
class BurstWarningTest {
	private static final String ADVICE = " while 32 HTTPS requests were in flight. If the servers and the network were healthy,"
			+ " this process may lack the CPU for so many TLS handshakes: bound its concurrent calls, for example to eight.";
	private static final List<String> NO_RESPONSE = List.of("a call got no response" + ADVICE);
	private static final List<String> EXPIRED = List.of("a lease expired" + ADVICE);
	private static final List<String> NONE = List.of();

	private static final Reply SILENCE = null;
	private static final Reply REFUSED = new Reply.Failed("refused", false, false);
	private static final Reply UNTRUSTED = new Reply.Failed("untrusted", false, true);
	private static final Reply UNAVAILABLE = FakeNetwork.problem(503, "unavailable", 0);
	private static final Reply NOT_HELD = FakeNetwork.problem(404, "not_held", 0);
	private static final Reply BROKEN = FakeNetwork.problem(409, "broken", 0);

	/** A second copy of the library, because the leases that other tests leave behind can expire at any time. */
	private static ClassLoader isolated;

	private final Logger logger = Logger.getLogger("io.github.doubledutch");
	private final List<String> warnings = new CopyOnWriteArrayList<>();
	private volatile Runnable onWarning = () -> {};

	/** An event that occurs while another client has {@code count} requests in flight. */
	record Case(String what, int count, String scheme, Executable event, List<String> expected) {
		@Override
		public String toString() {
			return what + " during " + count + " " + scheme + " requests";
		}
	}

	static List<Case> cases() {
		return List.of(
				new Case("a call without a response", 32, "https", () -> failCall(REFUSED, REFUSED), NO_RESPONSE),
				new Case("a call without a response", 31, "https", () -> failCall(REFUSED, REFUSED), NONE),
				new Case("a call without a response", 32, "http", () -> failCall(REFUSED, REFUSED), NONE),
				new Case("a call that times out", 32, "https", () -> failCall(SILENCE, SILENCE), NO_RESPONSE),
				new Case("a call that times out", 0, "https", () -> failCall(SILENCE, SILENCE), NONE),
				new Case("a call with one error response", 32, "https", () -> failCall(UNAVAILABLE, REFUSED), NONE),
				new Case("a call with one foreign response", 32, "https", () -> failCall(FakeNetwork.page(200), REFUSED), NONE),
				new Case("an invalid certificate", 32, "https", () -> failCall(UNTRUSTED, UNTRUSTED), NONE),
				new Case("a successful retry", 32, "https", () -> succeedAfterRetry(), NONE),
				new Case("a cancelled call", 32, "https", () -> cancelCall(), NONE),
				new Case("an expiry", 32, "https", () -> outliveLease(lock -> lock), EXPIRED),
				new Case("an expiry", 31, "https", () -> outliveLease(lock -> lock), NONE),
				new Case("an expiry", 32, "http", () -> outliveLease(lock -> lock), NONE),
				new Case("an expiry that the server reports", 32, "https", () -> rejectRenewal(NOT_HELD, 30), EXPIRED),
				new Case("a release by another process", 32, "https", () -> rejectRenewal(NOT_HELD, 0), NONE),
				new Case("a force-release", 32, "https", () -> rejectRenewal(BROKEN, 0), NONE),
				new Case("the maximum holding time", 32, "https", () -> outliveLease(lock -> lock.maxHold(Duration.ofMillis(50))), NONE),
				new Case("a lease without renewal", 32, "https", () -> outliveLease(LockRequest::withoutRenewal), NONE),
				new Case("failures in several clients", 32, "https", () -> failRepeatedly(), NO_RESPONSE));
	}

	static List<Case> casesThatWarn() {
		return cases().stream().filter(each -> !each.expected.isEmpty()).toList();
	}

	@BeforeAll
	static void isolate() throws IOException {
		List<URL> path = new ArrayList<>();
		for (String entry : System.getProperty("java.class.path").split(File.pathSeparator)) {
			path.add(new File(entry).toURI().toURL());
		}
		isolated = new URLClassLoader(path.toArray(URL[]::new), ClassLoader.getPlatformClassLoader());
	}

	@BeforeEach
	void captureWarnings() {
		logger.setFilter(entry -> {
			if (entry.getMessage().contains("TLS handshakes")) {
				warnings.add(entry.getMessage());
				onWarning.run();
			}
			return false;
		});
	}

	@AfterEach
	void restoreLogger() {
		logger.setFilter(null);
	}

	@ParameterizedTest
	@MethodSource("cases")
	void warnsOnlyOfAnUnexplainedFailureInABurst(Case test) throws Throwable {
		check(test);
	}

	@ParameterizedTest
	@MethodSource("casesThatWarn")
	void brokenLoggerChangesNoOutcome(Case test) throws Throwable {
		onWarning = () -> {
			throw new OutOfMemoryError("Metaspace");
		};
		check(test);
	}

	@ParameterizedTest
	@MethodSource("casesThatWarn")
	void blockedLoggerHoldsUpNeitherTheCallerNorTheTimer(Case test) throws Throwable {
		CompletableFuture<Void> unblocked = new CompletableFuture<Void>().orTimeout(2, TimeUnit.MINUTES);
		onWarning = unblocked::join;
		check(test);
		assertTrue(unblocked.complete(null), "the caller waited for the logger");
	}

	private void check(Case test) throws Throwable {
		Method run = isolated.loadClass(getClass().getName()).getDeclaredMethod("run", String.class);
		run.setAccessible(true);
		boolean hasWarned = (boolean) run.invoke(null, test.toString());

		if (hasWarned) await("the warning is logged", () -> !warnings.isEmpty());
		assertEquals(test.expected, warnings);
	}

	/** Runs a case as in a new process, and returns whether the client has decided to warn. */
	private static boolean run(String name) throws Throwable {
		Case test = cases().stream().filter(each -> each.toString().equals(name)).findFirst().orElseThrow();
		BurstWarning.HAS_WARNED.set(false);

		CountDownLatch started = new CountDownLatch(test.count);
		CountDownLatch finish = new CountDownLatch(1);
		FakeNetwork network = new FakeNetwork();
		network.server = (to, request) -> {
			started.countDown();
			finish.await();
			return FakeNetwork.success(request);
		};

		DoubleDutch other = network.client(test.scheme + "://other").build();
		List<Thread> callers = new ArrayList<>();
		for (int i = 0; i < test.count; i++) callers.add(new Thread(() -> other.lock("x").close()));
		callers.forEach(Thread::start);

		try {
			await(started);
			test.event.execute();
			awaitCurrentTick();
		} finally {
			finish.countDown();
			for (Thread caller : callers) caller.join();
		}

		assertEquals(0, BurstWarning.IN_FLIGHT.get());
		return BurstWarning.HAS_WARNED.get();
	}

	/** A tick decides on the warning only after it has notified the listeners. */
	private static void awaitCurrentTick() throws InterruptedException {
		CountDownLatch next = new CountDownLatch(1);
		Background.after(0, next::countDown);
		await(next);
	}

	private static void failCall(Reply first, Reply later) {
		FakeNetwork network = new FakeNetwork();
		network.server = (to, request) -> network.requests.size() == 1 ? first : later;
		assertThrows(UnavailableException.class, () -> network.client("https://a").build().show("x"));
	}

	private static void succeedAfterRetry() {
		FakeNetwork network = new FakeNetwork();
		network.server = (to, request) -> network.requests.size() == 1 ? REFUSED : FakeNetwork.success(request);
		network.client("https://a").build().lock("x").close();
	}

	private static void cancelCall() {
		FakeNetwork network = new FakeNetwork();
		network.server = (to, request) -> {
			throw new InterruptedException();
		};
		assertThrows(InterruptedCallException.class, () -> network.client("https://a").build().show("x"));
		assertTrue(Thread.interrupted());
	}

	private static void outliveLease(UnaryOperator<LockRequest> options) throws InterruptedException {
		FakeNetwork network = new FakeNetwork();
		CountDownLatch lost = new CountDownLatch(1);
		LockRequest request = network.client("https://a").build().request("x").ttl(Duration.ofSeconds(1));
		options.apply(request).lock().onLost(reason -> lost.countDown());

		network.sleep(120);
		await(lost);
	}

	/** Loses a lease of 30 seconds whose renewal gets this reply, after a pause of the process. */
	private static void rejectRenewal(Reply reply, double pause) throws InterruptedException {
		FakeNetwork network = new FakeNetwork();
		CountDownLatch lost = new CountDownLatch(1);
		// Over plain HTTP, so that the renewal does not add to the count if a tick overtakes it.
		Lease lease = network.client("http://a").build().lock("x");
		lease.onLost(reason -> lost.countDown());

		network.server = (to, request) -> {
			network.sleep(pause);
			return reply;
		};
		lease.renewer.renewNow(Map.of());
		await(lost);
	}

	private static void failRepeatedly() throws InterruptedException {
		failCall(REFUSED, REFUSED);
		failCall(REFUSED, REFUSED);
		outliveLease(lock -> lock);
	}
}
