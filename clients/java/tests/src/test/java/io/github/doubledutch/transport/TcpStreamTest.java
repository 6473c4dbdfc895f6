package io.github.doubledutch.transport;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.io.IOException;
import java.net.ConnectException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.nio.channels.SocketChannel;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledOnOs;
import org.junit.jupiter.api.condition.OS;

/** A name with several addresses. Only Linux has more than one loopback address. */
@EnabledOnOs(OS.LINUX)
class TcpStreamTest {
	private static final InetAddress FIRST = InetAddress.ofLiteral("127.0.0.2");
	private static final InetAddress SECOND = InetAddress.ofLiteral("127.0.0.1");

	private static InetAddress connect(int port, double timeout) throws IOException, InterruptedException {
		double end = Clock.SYSTEM.now() + timeout;
		BusyThreads busy = new ConnectionQueue(Clock.SYSTEM, Runnable::run, 1).busy;
		NetworkWait wait = new NetworkWait(busy, () -> end - Clock.SYSTEM.now());

		TcpStream stream = busy.run(() -> TcpStream.connect(List.of(FIRST, SECOND), port, wait), false);
		stream.close();
		return stream.remoteAddress();
	}

	@Test
	void secondAddressFollowsOneThatRefuses() throws Exception {
		int port;
		try (ServerSocket second = new ServerSocket(0, 1, SECOND)) {
			port = second.getLocalPort();
			assertEquals(SECOND, connect(port, 60));
		}

		assertThrows(ConnectException.class, () -> connect(port, 60));
	}

	@Test
	void silentAddressLeavesTimeForTheSecond() throws Exception {
		List<SocketChannel> backlog = new ArrayList<>();
		try (ServerSocket second = new ServerSocket(0, 1, SECOND);
				ServerSocket first = new ServerSocket(second.getLocalPort(), 1, FIRST)) {
			// A listener whose backlog is full ignores new connections.
			for (int i = 0; i < 4; i++) {
				backlog.add(SocketChannel.open());
				backlog.getLast().configureBlocking(false);
				backlog.getLast().connect(first.getLocalSocketAddress());
			}

			assertEquals(SECOND, connect(second.getLocalPort(), 1));
		} finally {
			for (SocketChannel channel : backlog) channel.close();
		}
	}
}
