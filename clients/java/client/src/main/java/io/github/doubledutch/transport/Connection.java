package io.github.doubledutch.transport;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.nio.ByteBuffer;

/**
 * An HTTP/1.1 connection to one server, which may lead through a proxy. One thread uses it at a time,
 * but any may close it.
 */
final class Connection {
	/** Holds a typical response. Thousands of waiters may each have a connection. */
	private static final int READ_BUFFER = 4 << 10;

	private final ByteStream stream;
	private final String pathPrefix;
	private final String commonHeaders;
	private final ByteBuffer readBuffer = ByteBuffer.allocate(READ_BUFFER);

	/**
	 * @param pathPrefix what each request has before its path
	 * @param commonHeaders the headers of each request, with their line breaks
	 */
	Connection(ByteStream stream, String pathPrefix, String commonHeaders) {
		this.stream = stream;
		this.pathPrefix = pathPrefix;
		this.commonHeaders = commonHeaders;
	}

	/** Sends a request, and returns the reader of its response. */
	ResponseReader send(Request request, NetworkWait wait) throws IOException, InterruptedException {
		stream.write(encode(request), wait);
		return new ResponseReader(input(wait), readBuffer);
	}

	ResponseReader.Source input(NetworkWait wait) {
		return to -> stream.read(to, wait);
	}

	private ByteBuffer encode(Request request) {
		StringBuilder head = new StringBuilder(256);
		head.append(request.method()).append(' ').append(pathPrefix).append(request.path()).append(" HTTP/1.1\r\n");
		head.append(commonHeaders);
		request.headers().forEach((name, value) -> {
			if (value.chars().anyMatch(Character::isISOControl)) {
				throw new IllegalArgumentException("the header " + name + " has a control character");
			}
			head.append(name).append(": ").append(value).append("\r\n");
		});

		byte[] body = {};
		if (request.body() != null) {
			body = Json.write(request.body()).getBytes(UTF_8);
			head.append("Content-Type: application/json\r\nContent-Length: ").append(body.length).append("\r\n");
		}

		byte[] headBytes = head.append("\r\n").toString().getBytes(UTF_8);
		return ByteBuffer.allocate(headBytes.length + body.length).put(headBytes).put(body).flip();
	}

	/** Returns whether an idle connection is still open, and has received nothing unasked. */
	boolean isUsable() {
		return stream.isQuiet();
	}

	/** Does not block, and wakes a blocked reader. */
	void close() {
		stream.close();
	}
}
