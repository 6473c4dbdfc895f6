package io.github.doubledutch.transport;

import static io.github.doubledutch.SharedServer.await;
import static io.github.doubledutch.SharedServer.resultOf;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assumptions.assumeFalse;

import io.github.doubledutch.transport.ConnectionQueue.Ticket;
import io.github.doubledutch.values.Addresses;
import io.github.doubledutch.values.Endpoint;
import java.io.BufferedInputStream;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStream;
import java.io.InputStreamReader;
import java.io.OutputStream;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** When the transport keeps and closes its connections. The test plays the server. */
class HttpTransportTest {
	private static final int TIMEOUT_SECONDS = 60;
	private static final Scheduler NO_SWEEPS = (_, _) -> () -> {};

	private final ExecutorService threads = Executors.newCachedThreadPool();
	private final HttpTransport transport = new HttpTransport(TIMEOUT_SECONDS, null, new Proxies(Map.of()), threads, NO_SWEEPS);
	private final ServerSocket listener = new ServerSocket(0, 10, InetAddress.getByName("127.0.0.1"));
	private final Endpoint server = Addresses.read("http://127.0.0.1:" + listener.getLocalPort()).get(0);
	private final CompletableFuture<Void> testIsOver = new CompletableFuture<>();

	HttpTransportTest() throws IOException {
		listener.setSoTimeout(1000 * TIMEOUT_SECONDS);
	}

	@AfterEach
	void close() throws IOException {
		transport.closeIdleConnections();
		listener.close();
		testIsOver.complete(null);
	}

	private Future<Reply> send() {
		return threads.submit(() -> transport.send(server, Request.delete("/", body -> true), TIMEOUT_SECONDS));
	}

	private Socket acceptRequest() throws IOException {
		Socket connection = listener.accept();
		connection.setSoTimeout(1000 * TIMEOUT_SECONDS);
		readRequest(connection);
		return connection;
	}

	private static void readRequest(Socket connection) throws IOException {
		BufferedReader lines = new BufferedReader(new InputStreamReader(connection.getInputStream(), UTF_8));
		assertEquals("DELETE / HTTP/1.1", lines.readLine());
		while (!lines.readLine().isEmpty()) continue;
	}

	private static void respond(Socket connection, Future<Reply> reply) throws Exception {
		connection.getOutputStream().write("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}".getBytes(UTF_8));
		assertInstanceOf(Reply.Received.class, reply.get());
	}

	@Test
	void discardedConnectionIsClosedAfterItsResponse() throws Exception {
		Future<Reply> reply = send();
		try (Socket connection = acceptRequest()) {
			transport.closeIdleConnections();
			respond(connection, reply);
			assertEquals(-1, connection.getInputStream().read());
		}
	}

	/** The first request may have taken effect, so a release must not take "not held" for a loss. */
	@Test
	void responseToAResentRequestIsMarkedAsRetried() throws Exception {
		Future<Reply> reply = send();
		acceptRequest().close();

		try (Socket connection = acceptRequest()) {
			respond(connection, reply);
		}
		assertTrue(assertInstanceOf(Reply.Received.class, reply.get()).retried());
	}

	/** On the closed connection, the request would fail as sent, and so have an unknown outcome. */
	@Test
	void idleConnectionThatTheServerHasClosedIsNotUsed() throws Exception {
		Future<Reply> first = send();
		try (Socket connection = acceptRequest()) {
			respond(connection, first);
			listener.close();
			connection.setSoLinger(true, TIMEOUT_SECONDS); // the close waits until the client's system knows
		}

		assertFalse(assertInstanceOf(Reply.Failed.class, send().get()).sent());
	}

	/** Returns a request that exceeds the buffers of both sides. */
	private static Request hugeRequest() {
		return Request.post("/", Map.of("text", "x".repeat(16 << 20)), body -> true);
	}

	@Test
	void writeToAServerThatDoesNotReadTimesOut() throws Exception {
		Reply reply = resultOf(threads.submit(() -> transport.send(server, hugeRequest(), 1)));

		assertEquals("no response from " + server + " in time", assertInstanceOf(Reply.Failed.class, reply).reason());
	}

	@Test
	void writeContinuesWhenTheServerReads() throws Exception {
		Future<Reply> reply = threads.submit(() -> transport.send(server, hugeRequest(), TIMEOUT_SECONDS));
		try (Socket connection = listener.accept()) {
			InputStream request = new BufferedInputStream(connection.getInputStream());
			int letters = 0;
			for (int next = request.read(); next != '}' && next >= 0; next = request.read()) {
				if (next == 'x') letters++;
			}
			assertEquals((16 << 20) + 1, letters); // one is in the field's name
			respond(connection, reply);
		}
	}

	@ParameterizedTest
	@CsvSource({"false, false", "false, true", "true, false", "true, true"})
	void interruptAbortsAReadOrAWriteAndClosesTheConnection(boolean isVirtual, boolean isWriting) throws Exception {
		Request request = isWriting ? hugeRequest() : Request.delete("/", body -> true);
		FutureTask<?> call = new FutureTask<>(() ->
				assertThrows(InterruptedException.class, () -> transport.send(server, request, 3600)));
		Thread caller = (isVirtual ? Thread.ofVirtual() : Thread.ofPlatform()).start(call);

		try (Socket connection = listener.accept()) {
			connection.setSoTimeout(1000 * TIMEOUT_SECONDS);
			assertEquals(request.method().charAt(0), connection.getInputStream().read());
			caller.interrupt();
			resultOf(call);
			connection.getInputStream().transferTo(OutputStream.nullOutputStream());
		}
	}

	@Test
	void blockedCallDoesNotStarveItsForkJoinPool() throws Exception {
		try (ForkJoinPool oneThread = new ForkJoinPool(1)) {
			Future<Reply> reply = oneThread.submit(() -> transport.send(server, Request.delete("/", body -> true), 3600));
			try (Socket connection = acceptRequest()) {
				CountDownLatch hasRun = new CountDownLatch(1);
				oneThread.execute(hasRun::countDown);
				await(hasRun);
				respond(connection, reply);
			}
		}
	}

	@Test
	void headerWithALineBreakIsNotSent() throws Exception {
		Request request = Request.get("/", body -> true).with("Last-Event-ID", "1\r\nLock-Key: other");

		assertThrows(IllegalArgumentException.class, () -> transport.send(server, request, 5));
		try (Socket connection = listener.accept()) {
			assertEquals(-1, connection.getInputStream().read());
		}
	}

	/** The transport's executor runs nothing, so the lookup never starts. */
	@Test
	void hungLookupTimesOut() throws Exception {
		HttpTransport stuck = new HttpTransport(TIMEOUT_SECONDS, null, new Proxies(Map.of()), lookup -> {}, NO_SWEEPS);
		Endpoint named = Addresses.read("http://localhost:" + listener.getLocalPort()).get(0);

		Reply reply = stuck.send(named, Request.delete("/", body -> true), 0.01);

		assertEquals(new Reply.Failed("no response from " + named + " in time", false, false), reply);
	}

	/** A server at its connection limit closes new connections, and keeps serving the others. */
	@Test
	void failureOfANewConnectionKeepsTheOthers() throws Exception {
		Future<Reply> first = send();
		try (Socket admitted = acceptRequest()) {
			respond(admitted, first);
			Future<Reply> waiting = send();
			readRequest(admitted);

			Future<Reply> rejected = send();
			for (int tries = 0; tries < 2; tries++) acceptRequest().close();
			assertInstanceOf(Reply.Failed.class, rejected.get());

			respond(admitted, waiting);
			Future<Reply> next = send();
			readRequest(admitted);
			respond(admitted, next);
		}
	}

	@Test
	void avoidingIdleConnectionsKeepsTheOpenRequest() throws Exception {
		Future<Reply> slow = send();
		try (Socket open = acceptRequest()) {
			Future<Reply> first = send();
			try (Socket idle = acceptRequest()) {
				respond(idle, first);
				transport.avoidIdleConnections(server);
				Future<Reply> retry = send();
				try (Socket fresh = acceptRequest()) {
					respond(fresh, retry);
				}
				respond(open, slow);
			}
		}
	}

	@Test
	void keeperTakesOverAConnectionThatOutlastsOtherFailuresButNotA401() throws Exception {
		Future<Reply> acquired = send();
		try (Socket kept = acceptRequest()) {
			respond(kept, acquired);
			for (int renewals = 0; renewals < 2; renewals++) {
				Future<Reply> renewed = sendForKeeper();
				readRequest(kept);
				respond(kept, renewed);
				transport.avoidIdleConnections(server);
			}

			Future<Reply> rejected = send();
			try (Socket other = acceptRequest()) {
				other.getOutputStream().write("HTTP/1.1 401 Unauthorized\r\nContent-Length: 2\r\n\r\n{}".getBytes(UTF_8));
				assertInstanceOf(Reply.Received.class, rejected.get());
			}
			assertEquals(-1, kept.getInputStream().read());
		}
	}

	/** The open request may have the only connection that an overloaded server still serves. */
	@Test
	void droppingIdleConnectionsKeepsThatOfAnOpenRenewal() throws Exception {
		Future<Reply> slow = sendForKeeper();
		try (Socket open = acceptRequest()) {
			Future<Reply> renewed = sendForKeeper();
			Socket keepers = acceptRequest();
			Future<Reply> acquired = send();
			try (keepers; Socket applications = acceptRequest()) {
				respond(keepers, renewed);
				respond(applications, acquired);

				transport.dropIdleConnections(server);
				assertEquals(-1, keepers.getInputStream().read());
				assertEquals(-1, applications.getInputStream().read());
			}

			respond(open, slow);
			Future<Reply> next = sendForKeeper();
			readRequest(open);
			respond(open, next);
		}
	}

	private Future<Reply> sendForKeeper() {
		Request renewal = Request.delete("/", body -> true).inLane(Lane.KEEPER);
		return threads.submit(() -> transport.send(server, renewal, TIMEOUT_SECONDS));
	}

	/** A load balancer that has dropped the new connection has dropped the older ones too. */
	@Test
	void timeoutOfANewConnectionDiscardsTheIdleOnes() throws Exception {
		Future<Reply> first = send();
		try (Socket older = acceptRequest()) {
			Future<Reply> unanswered = threads.submit(() -> transport.send(server, Request.delete("/", body -> true), 2));
			Socket silent = listener.accept();
			respond(older, first);
			assumeFalse(unanswered.isDone(), "the machine stalled, so no connection was idle at the timeout");
			assertInstanceOf(Reply.Failed.class, unanswered.get());
			silent.close();
			assertEquals(-1, older.getInputStream().read());
		}
	}

	/** Occupies the processors and the handshakes of a server's queue, and returns five tickets that wait. */
	private List<Ticket> fillQueue(Endpoint endpoint) throws InterruptedException {
		ConnectionQueue queue = transport.queue(endpoint);
		int processors = Runtime.getRuntime().availableProcessors();
		for (int i = 0; i < processors; i++) threads.submit(() -> queue.busy.run(testIsOver::join));
		await("all processors are busy", () -> queue.busy.count() == processors);

		for (int i = 0; i < ConnectionQueue.QUEUE_THRESHOLD; i++) queue.enter(Lane.OTHER, false);
		return Stream.generate(() -> queue.enter(Lane.OTHER, false)).limit(5).toList();
	}

	@Test
	void responseAdmitsAQueuedRequest() throws Exception {
		List<Ticket> queued = fillQueue(server);
		Future<Reply> reply = send();
		try (Socket connection = acceptRequest()) {
			respond(connection, reply);
		}
		assertEquals(1, queued.stream().filter(Ticket::isAdmitted).count());
	}

	@Test
	void refusedConnectionAdmitsQueuedRequests() throws Exception {
		List<Ticket> queued = fillQueue(server);
		listener.close();

		transport.send(server, Request.post("/", Map.of(), body -> true), TIMEOUT_SECONDS);

		assertEquals(ConnectionQueue.ADMITTED_PER_FAILURE, queued.stream().filter(Ticket::isAdmitted).count());
	}

	@Test
	void requestThatTimesOutInTheQueueIsReportedAsUnsent() throws Exception {
		Endpoint secure = Addresses.read("https://127.0.0.1:" + listener.getLocalPort()).get(0);
		fillQueue(secure);

		Reply reply = transport.send(secure, Request.delete("/", body -> true), 0.01);

		assertEquals(new Reply.Failed("no response from " + secure + " in time", false, false), reply);
	}
}
