package io.github.doubledutch.ddtest;

import java.util.ArrayList;
import java.util.Iterator;
import java.util.List;
import java.util.regex.MatchResult;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * The elements of one {@code POST /v1/renew}. A client renews all its leases together, but a fault
 * for one lease must not harm the others.
 *
 * <p>For example, a fault selects the renewals of lock a, and a request renews a and b. The server
 * gets only b, and a's result is {@code unavailable}. The client then sends a alone, which triggers
 * the fault.
 */
final class Renewals {
	private static final String STRING = "\"((?:[^\"\\\\]++|\\\\.)*+)\"";
	private static final Pattern STRING_OR_BRACE = Pattern.compile(STRING + "|[{}]");
	private static final Pattern NAME = Pattern.compile("\"(?:lock|task|session)\"\\s*:\\s*" + STRING);
	/** A name has no control characters, so it needs no other escapes. */
	private static final Pattern ESCAPE = Pattern.compile("\\\\(?:u(\\p{XDigit}{4})|(.))");
	private static final String WITHHELD_RESULT = """
			{"type":"urn:doubledutch:problem:unavailable","title":"unavailable","status":503,\
			"code":"unavailable",\
			"detail":"ddtest has a fault for this renewal, and waits until it is sent alone."}""";

	private final List<String> all;
	private final List<String> forwarded;

	Renewals(String requestBody) {
		all = innerObjects(requestBody);
		forwarded = new ArrayList<>(all);
	}

	/**
	 * Returns whether all forwarded elements have this name. If only some have it, those are no
	 * longer forwarded.
	 */
	boolean matchOrWithhold(String name) {
		if (!forwarded.isEmpty() && forwarded.stream().map(Renewals::nameOf).allMatch(name::equals)) {
			return true;
		}
		forwarded.removeIf(element -> nameOf(element).equals(name));
		return false;
	}

	boolean hasWithheld() {
		return forwarded.size() < all.size();
	}

	/** Returns the body of a request with the forwarded elements. */
	String requestBody() {
		return "{\"renewals\":[" + String.join(",", forwarded) + "]}";
	}

	/** Adds the results of the withheld elements to the server's response. */
	String responseBody(String fromServer) {
		Iterator<String> served = innerObjects(fromServer).iterator();
		List<String> results = new ArrayList<>();
		for (String element : all) {
			results.add(forwarded.contains(element) ? served.next() : WITHHELD_RESULT);
		}
		return "{\"results\":[" + String.join(",", results) + "]}";
	}

	/** Returns the text of each object that is directly inside the outermost one. */
	private static List<String> innerObjects(String json) {
		List<String> objects = new ArrayList<>();
		int depth = 0;
		int start = 0;
		for (Matcher token = STRING_OR_BRACE.matcher(json); token.find();) {
			if (token.group().equals("{")) {
				depth++;
				if (depth == 2) start = token.start();
			} else if (token.group().equals("}")) {
				if (depth == 2) objects.add(json.substring(start, token.end()));
				depth--;
			}
		}
		return objects;
	}

	/** Returns the lock, task or session that an element names, or "". */
	private static String nameOf(String element) {
		Matcher named = NAME.matcher(element);
		return named.find() ? ESCAPE.matcher(named.group(1)).replaceAll(Renewals::unescape) : "";
	}

	private static String unescape(MatchResult escape) {
		String hex = escape.group(1);
		return Matcher.quoteReplacement(
				hex == null ? escape.group(2) : Character.toString(Integer.parseInt(hex, 16)));
	}
}
