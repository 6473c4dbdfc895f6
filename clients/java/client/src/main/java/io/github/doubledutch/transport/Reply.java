package io.github.doubledutch.transport;

import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** The result of sending a request to one server. */
public sealed interface Reply {
	/** Returns this reply for a request whose earlier copy may have taken effect. */
	Reply afterUnknownOutcome();

	/**
	 * An HTTP response, which may come from a proxy and not from DoubleDutch.
	 *
	 * @param retryAfter the Retry-After header in seconds, or 0
	 * @param text the body; empty for an event stream
	 * @param retried whether an earlier copy of the request was sent on a connection that broke,
	 *     and may have taken effect
	 * @param stream the body of an event stream, which the caller must close; otherwise null
	 * @param body the parsed text, which has no fields if it is not a JSON object
	 */
	record Received(int status, String contentType, double retryAfter, String text, boolean retried,
			LineStream stream, JsonObject body) implements Reply {
		private static final Pattern TITLE = Pattern.compile("(?i)<title[^<>]{0,100}>([^<]{1,200})");

		public Received(int status, String contentType, double retryAfter, String text,
				boolean retried, LineStream stream) {
			this(status, contentType, retryAfter, text, retried, stream, JsonObject.read(text));
		}

		@Override
		public Reply afterUnknownOutcome() {
			return new Received(status, contentType, retryAfter, text, true, stream, body);
		}

		/** Describes the response by its status and its page title or content type. */
		public String summary() {
			Matcher title = TITLE.matcher(text);
			String type = contentType.isEmpty() ? "no content type" : "content type " + contentType;
			String content = title.find() ? "a page titled \"" + oneLine(title.group(1)) + "\"" : type;

			boolean isShortText = contentType.startsWith("text/plain") && text.length() <= 200;
			return "HTTP status " + status + " with " + content
					+ (isShortText ? ": " + oneLine(text) : "");
		}

		private static String oneLine(String text) {
			return text.replaceAll("[\\s\\p{Cc}]+", " ").strip();
		}
	}

	/**
	 * No response arrived.
	 *
	 * @param sent whether the request may have reached the server
	 * @param permanent whether the address or the certificate is wrong, so a retry would fail too
	 * @param certificateRejected whether the server rejected the client certificate
	 */
	record Failed(String reason, boolean sent, boolean permanent, boolean certificateRejected)
			implements Reply {
		public Failed(String reason, boolean sent, boolean permanent) {
			this(reason, sent, permanent, false);
		}

		@Override
		public Reply afterUnknownOutcome() {
			return new Failed(reason, true, permanent, certificateRejected);
		}
	}
}
