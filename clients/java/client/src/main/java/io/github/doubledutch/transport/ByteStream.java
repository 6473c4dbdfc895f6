package io.github.doubledutch.transport;

import java.io.IOException;
import java.nio.ByteBuffer;

/** Both directions of a TCP or TLS connection. One thread uses it at a time, but any may close it. */
interface ByteStream {
	/** Adds at least one byte to a heap buffer that has room for it. Returns false at the end. */
	boolean read(ByteBuffer to, NetworkWait wait) throws IOException, InterruptedException;

	/** Writes all remaining bytes. */
	void write(ByteBuffer data, NetworkWait wait) throws IOException, InterruptedException;

	/**
	 * Returns at once whether there is nothing to read, not even the end of the stream. If there is,
	 * the stream is no longer usable.
	 */
	boolean isQuiet();

	/** Closes the connection without blocking, and wakes a blocked reader. */
	void close();
}
