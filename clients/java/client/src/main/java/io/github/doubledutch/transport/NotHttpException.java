package io.github.doubledutch.transport;

import java.net.ProtocolException;

/** The server speaks another protocol than HTTP/1. */
final class NotHttpException extends ProtocolException {
	private static final long serialVersionUID = 1;

	/** The first bytes that the server has sent, as ISO 8859-1. */
	final String start;

	NotHttpException(String start) {
		super("the response is not HTTP");
		this.start = start;
	}
}
