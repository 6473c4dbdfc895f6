package io.github.doubledutch;

/** No server completed the request within the retry timeout or the wait. Nothing was acquired. */
public class UnavailableException extends DoubleDutchException {
	private static final long serialVersionUID = 1;

	UnavailableException(String message, Problem problem) {
		super(message, problem);
	}

	static UnavailableException tooSlow(double ttl) {
		return new UnavailableException(
				"the servers respond too slowly for a TTL of " + ttl + " s; use a longer TTL", null);
	}
}
