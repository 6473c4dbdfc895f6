package io.github.doubledutch.values;

import java.nio.charset.StandardCharsets;
import java.security.SecureRandom;

/** The names of locks and tasks, and the keys of those who hold them. */
public final class Names {
	private Names() {}

	private static final int MAX_NAME_BYTES = 512;
	private static final int KEY_LENGTH = 32;
	private static final String ALPHABET = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
	private static final SecureRandom RANDOM = new SecureRandom();

	/** Returns the name of a lock or task, which counts as it is: 1 to 512 bytes of UTF-8 without control characters. */
	public static String check(String name) {
		String reason = null;
		if (name.isEmpty()) reason = "it must not be empty";
		else if (name.equals(".") || name.equals("..")) reason = "in a path it means a directory";
		else if (!StandardCharsets.UTF_8.newEncoder().canEncode(name)) reason = "it has half of a character, which UTF-8 cannot hold";
		else if (name.getBytes(StandardCharsets.UTF_8).length > MAX_NAME_BYTES) reason = "it has more than " + MAX_NAME_BYTES + " bytes";
		else if (name.charAt(0) == '\ufeff') reason = "it begins with a byte-order mark, which comes from the file that it was read from";
		else if (name.chars().anyMatch(Character::isISOControl)) reason = "it has a control character, such as a line end";
		if (reason == null) return name;
		throw new IllegalArgumentException(quote(name) + " cannot be a name: " + reason);
	}

	/** Returns a name as people read it in messages. */
	public static String quote(String name) {
		String shown = name.length() > 80 ? name.substring(0, 80) + "…" : name;
		return "\"" + shown.replaceAll("\\p{Cntrl}", " ") + "\"";
	}

	/** Returns a name as a segment of a path. */
	public static String segment(String name) {
		StringBuilder path = new StringBuilder();
		for (byte b : check(name).getBytes(StandardCharsets.UTF_8)) {
			if (ALPHABET.indexOf(b) >= 0 || "-._~".indexOf(b) >= 0) path.append((char) b);
			else path.append(String.format("%%%02X", b));
		}
		return path.toString();
	}

	/** Makes a key: a secret of 32 letters and digits. */
	public static String newKey() {
		return RANDOM.ints(KEY_LENGTH, 0, ALPHABET.length()).collect(StringBuilder::new, (key, i) -> key.append(ALPHABET.charAt(i)), StringBuilder::append).toString();
	}

	/** Returns the key of a hold. */
	public static String checkKey(String key) {
		if (key.matches("[0-9A-Za-z]{" + KEY_LENGTH + "}")) return key;
		throw new IllegalArgumentException("a key has 32 characters of 0-9A-Za-z; DoubleDutch.newKey() makes one");
	}

	/** Returns an API key as people paste or save it; empty if there is none. */
	public static String apiKey(String text) {
		String key = Texts.unquote(text);
		if (key.length() > 4096) throw new IllegalArgumentException("the API key is longer than 4096 characters");
		if (key.matches("[!-~]*")) return key;
		throw new IllegalArgumentException("the API key may only have visible ASCII characters, without blanks or line ends");
	}
}
