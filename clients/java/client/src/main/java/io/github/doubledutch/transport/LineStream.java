package io.github.doubledutch.transport;

import java.io.IOException;

/** Reads a streamed response body line by line. Only one thread may read, but any may close it. */
public final class LineStream {
	private final Connection connection;
	private final ResponseReader response;
	private final BusyThreads busy;
	private volatile boolean isClosed;

	LineStream(Connection connection, ResponseReader response, BusyThreads busy) {
		this.connection = connection;
		this.response = response;
		this.busy = busy;
	}

	/**
	 * Returns the next line, or throws if the stream ends or has no line for {@code timeout} seconds.
	 * An interrupt closes the stream.
	 */
	public String readLine(double timeout) throws IOException, InterruptedException {
		if (isClosed) throw new IOException("the stream is closed");

		double deadline = Clock.SYSTEM.now() + timeout;
		response.continueFrom(connection.input(new NetworkWait(busy, () -> deadline - Clock.SYSTEM.now())));
		try {
			String line = busy.run(response::readBodyLine);
			if (line == null) throw new IOException("the stream has ended");
			return line;
		} catch (InterruptedException e) {
			close();
			throw e;
		}
	}

	/** Returns whether this side has closed the stream, so that its end says nothing about the server. */
	public boolean isClosed() {
		return isClosed;
	}

	/** Closes the connection and wakes a blocked reader. */
	public void close() {
		isClosed = true;
		connection.close();
	}
}
