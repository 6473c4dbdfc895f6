package io.github.doubledutch.wire;

import java.io.InputStream;

/** What came of sending a request to one server. */
public sealed interface Reply {
	/**
	 * A server has answered.
	 *
	 * @param retryAfter the seconds for which the server wants to be left alone; 0 if it does not say
	 * @param retried the request was sent before over a connection that broke, and may have taken effect then
	 * @param stream the body, if it goes on and on; the caller closes it. Else null
	 */
	record Received(int status, double retryAfter, String text, boolean retried, InputStream stream) implements Reply {
		public JsonObject body() {
			return JsonObject.read(text);
		}
	}

	/**
	 * There is no answer.
	 *
	 * @param sent the request may have reached the server all the same
	 * @param permanent the address or the certificate is wrong, and the next try will not be better
	 */
	record Failed(String reason, boolean sent, boolean permanent) implements Reply {}
}
