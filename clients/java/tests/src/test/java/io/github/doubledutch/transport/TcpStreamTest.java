package io.github.doubledutch.transport;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.nio.channels.SocketChannel;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.condition.EnabledOnOs;
import org.junit.jupiter.api.condition.OS;

/** A name with several addresses. Only Linux has more than one loopback address. */
@EnabledOnOs(OS.LINUX)
@Timeout(60)
class TcpStreamTest {
	private static final InetAddress FIRST = InetAddress.ofLiteral("127.0.0.2");
	private static final InetAddress SECOND = InetAddress.ofLiteral("127.0.0.1");

	private static InetAddress connect(int port) throws IOException, InterruptedException {
		// Each address gets 0.1 s, and without sharing the first would get an hour.
		List<InetAddress> addresses = new ArrayList<>(Collections.nCopies(36_000, SECOND));
		Collections.fill(addresses.subList(0, 2), FIRST);
		double end = Clock.SYSTEM.now() + 3600;

		BusyThreads busy = new ConnectionQueue(Clock.SYSTEM, Runnable::run, 1).busy;
		NetworkWait wait = new NetworkWait(busy, () -> end - Clock.SYSTEM.now());

		TcpStream stream = busy.run(() -> TcpStream.connect(addresses, port, wait), false);
		stream.close();
		return stream.remoteAddress();
	}

	@Test
	void nextAddressFollowsThoseThatRefuse() throws Exception {
		try (ServerSocket second = new ServerSocket(0, 1, SECOND)) {
			assertEquals(SECOND, connect(second.getLocalPort()));
		}
	}

	@Test
	void silentAddressesLeaveTimeForTheNext() throws Exception {
		List<SocketChannel> backlog = new ArrayList<>();
		try (ServerSocket second = new ServerSocket(0, 1, SECOND);
				ServerSocket first = new ServerSocket(second.getLocalPort(), 1, FIRST)) {
			// A listener whose backlog is full ignores new connections.
			for (int i = 0; i < 4; i++) {
				backlog.add(SocketChannel.open());
				backlog.getLast().configureBlocking(false);
				backlog.getLast().connect(first.getLocalSocketAddress());
			}

			assertEquals(SECOND, connect(second.getLocalPort()));
		} finally {
			for (SocketChannel channel : backlog) channel.close();
		}
	}
}
