package io.github.doubledutch.transport;

import static io.github.doubledutch.SharedServer.await;
import static io.github.doubledutch.SharedServer.resultOf;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assumptions.assumeTrue;

import io.github.doubledutch.SelfSigned;
import io.github.doubledutch.values.Addresses;
import io.github.doubledutch.values.Endpoint;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.file.Path;
import java.security.KeyStore;
import java.security.cert.X509Certificate;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicInteger;
import javax.net.ssl.ExtendedSSLSession;
import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.SNIHostName;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLEngine;
import javax.net.ssl.SSLSocket;
import javax.net.ssl.TrustManager;
import javax.net.ssl.TrustManagerFactory;
import javax.net.ssl.X509ExtendedTrustManager;
import org.conscrypt.Conscrypt;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** The transport over TLS. The test plays the server. */
class TlsStreamTest {
	private static final int TIMEOUT_SECONDS = 60;
	private static final Request REQUEST = Request.get("/", body -> true);

	/** Presents and trusts one certificate for 127.0.0.1. */
	private static SSLContext serverTls;
	private static TrustManager[] trustManagers;

	private SSLContext clientTls = serverTls;
	private final ExecutorService threads = Executors.newCachedThreadPool();
	private final HttpTransport transport =
			new HttpTransport(TIMEOUT_SECONDS, () -> clientTls, new Proxies(Map.of()), threads, (_, _) -> () -> {});
	private final ServerSocket listener = new ServerSocket(0, 10, InetAddress.getByName("127.0.0.1"));
	/** The tests close only this, because closing an {@link SSLSocket} waits for its peer. */
	private Socket accepted;

	TlsStreamTest() throws IOException {
		listener.setSoTimeout(1000 * TIMEOUT_SECONDS);
	}

	@BeforeAll
	static void createCertificate(@TempDir Path directory) throws Exception {
		KeyStore store = SelfSigned.create(directory);

		KeyManagerFactory keys = KeyManagerFactory.getInstance(KeyManagerFactory.getDefaultAlgorithm());
		keys.init(store, SelfSigned.PASSWORD.toCharArray());
		TrustManagerFactory trust = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
		trust.init(store);
		trustManagers = trust.getTrustManagers();
		serverTls = SSLContext.getInstance("TLS");
		serverTls.init(keys.getKeyManagers(), trustManagers, null);
	}

	@AfterEach
	void close() throws IOException {
		threads.shutdownNow();
		transport.closeIdleConnections();
		listener.close();
		if (accepted != null) accepted.close();
	}

	private Endpoint server(String host) {
		return Addresses.read("https://" + host + ":" + listener.getLocalPort()).get(0);
	}

	private Future<Reply> send(String host) {
		return threads.submit(() -> transport.send(server(host), REQUEST, TIMEOUT_SECONDS));
	}

	private SSLSocket accept() throws IOException {
		accepted = listener.accept();
		accepted.setSoTimeout(1000 * TIMEOUT_SECONDS);
		return (SSLSocket) serverTls.getSocketFactory().createSocket(accepted, null, true);
	}

	private static void readRequest(Socket connection) throws IOException {
		BufferedReader lines = new BufferedReader(new InputStreamReader(connection.getInputStream(), UTF_8));
		assertEquals("GET / HTTP/1.1", lines.readLine());
		while (!lines.readLine().isEmpty()) continue;
	}

	private static void respond(Socket connection, String body, Future<Reply> reply) throws IOException {
		String response = "HTTP/1.1 200 OK\r\nContent-Length: " + body.length() + "\r\n\r\n" + body;
		connection.getOutputStream().write(response.getBytes(UTF_8));
		assertEquals(body, assertInstanceOf(Reply.Received.class, resultOf(reply)).text());
	}

	/** Makes the client accept any certificate, but only through the method for an engine. */
	private void trustOnlyInAnEngine(Runnable onCheck) throws Exception {
		TrustManager manager = new X509ExtendedTrustManager() {
			@Override
			public void checkServerTrusted(X509Certificate[] chain, String type, SSLEngine engine) {
				onCheck.run();
			}

			@Override
			public void checkServerTrusted(X509Certificate[] chain, String type, Socket socket) {
				throw new UnsupportedOperationException();
			}

			@Override
			public void checkServerTrusted(X509Certificate[] chain, String type) {
				throw new UnsupportedOperationException();
			}

			@Override
			public void checkClientTrusted(X509Certificate[] chain, String type, SSLEngine engine) {}

			@Override
			public void checkClientTrusted(X509Certificate[] chain, String type, Socket socket) {}

			@Override
			public void checkClientTrusted(X509Certificate[] chain, String type) {}

			@Override
			public X509Certificate[] getAcceptedIssuers() {
				return new X509Certificate[0];
			}
		};
		clientTls = SSLContext.getInstance("TLS");
		clientTls.init(null, new TrustManager[] {manager}, null);
	}

	@Test
	void trustManagerIsCalledWithAnEngineInABusyThread() throws Exception {
		AtomicInteger busyThreads = new AtomicInteger();
		trustOnlyInAnEngine(() -> busyThreads.set(transport.queue(server("127.0.0.1")).busy.count()));

		Future<Reply> reply = send("127.0.0.1");
		SSLSocket connection = accept();
		readRequest(connection);
		respond(connection, "{}", reply);
		assertEquals(1, busyThreads.get());
	}

	@Test
	void failureOfTheTrustManagerIsANetworkError() throws Exception {
		trustOnlyInAnEngine(() -> {
			throw new IllegalStateException("no CA is loaded");
		});

		Future<Reply> reply = send("127.0.0.1");
		SSLSocket connection = accept();
		assertThrows(IOException.class, () -> readRequest(connection));
		Reply.Failed failed = assertInstanceOf(Reply.Failed.class, resultOf(reply));
		assertTrue(failed.reason().contains("no CA is loaded") && !failed.sent(), failed.toString());
	}

	@ParameterizedTest
	@ValueSource(strings = {"localhost", "127.0.0.1"})
	void nameWithoutADotIsIndicatedButAnAddressIsNot(String host) throws Exception {
		trustOnlyInAnEngine(() -> {});

		send(host);
		SSLSocket connection = accept();
		assertEquals(host.equals("localhost") ? List.of(new SNIHostName(host)) : List.of(),
				((ExtendedSSLSession) connection.getSession()).getRequestedServerNames());
	}

	@Test
	void certificateForAnotherHostIsRejected() throws Exception {
		Future<Reply> reply = send("localhost");
		SSLSocket connection = accept();
		assertThrows(IOException.class, () -> readRequest(connection));

		Reply.Failed failed = assertInstanceOf(Reply.Failed.class, resultOf(reply));
		assertTrue(failed.permanent() && failed.reason().startsWith("cannot trust the certificate"), failed.toString());
	}

	/** After the first handshake, {@code startHandshake} updates the keys, or in TLS 1.2 renegotiates. */
	@ParameterizedTest
	@ValueSource(strings = {"TLSv1.2", "TLSv1.3"})
	void connectionOutlastsNewKeysAndLargeRecords(String protocol) throws Exception {
		Future<Reply> first = send("127.0.0.1");
		SSLSocket connection = accept();
		connection.setEnabledProtocols(new String[] {protocol});
		readRequest(connection);
		connection.startHandshake();
		respond(connection, "x".repeat(100_000), first);

		// Reading continues the renegotiation, and the pool would discard a connection with unread data.
		QueueWait queueWait = QueueWait.within(TIMEOUT_SECONDS);
		Future<Reply> second = threads.submit(() -> transport.send(server("127.0.0.1"), REQUEST, TIMEOUT_SECONDS, queueWait));
		await("the request has taken the connection", queueWait::hasConnected);
		readRequest(connection);
		respond(connection, "{}", second);
	}

	@Test
	void conscryptReadsRecordsThatOverflowTheBuffer() throws Exception {
		assumeTrue(Conscrypt.isAvailable(), "Conscrypt has no library for this platform");
		clientTls = SSLContext.getInstance("TLS", Conscrypt.newProvider());
		clientTls.init(null, trustManagers, null);

		Future<Reply> reply = send("127.0.0.1");
		SSLSocket connection = accept();
		readRequest(connection);
		String body = "x".repeat(9_000);
		for (String record : List.of("HTTP/1.1 200 OK\r\nContent-Length: 9000\r\n\r\n", body)) {
			connection.getOutputStream().write(record.getBytes(UTF_8));
		}
		listener.close(); // so that a retry fails at once

		assertEquals(body, assertInstanceOf(Reply.Received.class, resultOf(reply)).text());
	}

	@Test
	void requestNeedsAConnectionButNoProcessorWhileItsHandshakeWaits() throws Exception {
		QueueWait queueWait = QueueWait.within(TIMEOUT_SECONDS);
		Endpoint server = server("127.0.0.1");
		threads.submit(() -> transport.send(server, REQUEST, TIMEOUT_SECONDS, queueWait));

		SSLSocket connection = accept();
		await("the thread waits for the server", () -> transport.queue(server).busy.count() == 0);
		assertTrue(queueWait.needsConnection());
		readRequest(connection);
		assertFalse(queueWait.needsConnection());
	}
}
