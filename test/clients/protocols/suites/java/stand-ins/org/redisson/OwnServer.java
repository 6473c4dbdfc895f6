package org.redisson;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.util.concurrent.atomic.AtomicInteger;
import org.testcontainers.containers.GenericContainer;

/** One more server, for a test that stops it or needs several. */
final class OwnServer extends GenericContainer<OwnServer> {
	private static final AtomicInteger LAST_PORT = new AtomicInteger(6379); // the suite has its own network namespace
	private final int port = LAST_PORT.incrementAndGet();
	private Process process;

	OwnServer() {
		super("");
	}

	@Override
	public void start() {
		try {
			process = new ProcessBuilder("redis-server", "--port", String.valueOf(port)).redirectError(ProcessBuilder.Redirect.DISCARD).start();
		} catch (IOException e) {
			throw new UncheckedIOException(e);
		}
		if (process.inputReader().lines().noneMatch(line -> line.startsWith("Ready"))) {
			throw new IllegalStateException("the server did not start");
		}
	}

	@Override
	public void stop() {
		process.destroy();
		process.onExit().join();
	}

	@Override
	public Integer getFirstMappedPort() {
		return port;
	}
}
