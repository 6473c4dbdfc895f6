package io.github.doubledutch;

import io.github.doubledutch.wire.JsonObject;
import io.github.doubledutch.wire.Reply;
import java.util.Map;

/**
 * What a server said instead of doing what it was asked: a problem document (RFC 9457).
 *
 * @param status the HTTP status
 * @param code for programs, never changes its meaning; empty if the answer did not come from a DoubleDutch server
 * @param title what is wrong in general
 * @param detail one sentence about this case
 * @param more the whole document, with the members that only some codes have, such as {@code holder} or {@code cycle}
 */
public record Problem(int status, String code, String title, String detail, Map<String, Object> more) {
	static Problem of(Reply.Received received) {
		JsonObject m = received.body();
		String title = m.text("title").isEmpty() ? "HTTP status " + received.status() : m.text("title");
		String detail = m.all().isEmpty() ? received.text().substring(0, Math.min(received.text().length(), 200)).strip() : m.text("detail");
		return new Problem(received.status(), m.text("code"), title, detail, m.all());
	}

	JsonObject body() {
		return new JsonObject(more);
	}

	/** Whether it says that what was held is held no more. */
	boolean meansLost() {
		return status == 404 || status == 409;
	}

	@Override
	public String toString() {
		return (detail.isEmpty() ? title : detail) + " (" + (code.isEmpty() ? status : code) + ")";
	}
}
