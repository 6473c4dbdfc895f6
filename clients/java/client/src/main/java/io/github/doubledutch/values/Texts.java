package io.github.doubledutch.values;

import java.nio.ByteBuffer;
import java.nio.charset.CharacterCodingException;
import java.nio.charset.StandardCharsets;

/** Removes the padding, quotes and byte-order marks that editors and shells add to text. */
public final class Texts {
	private Texts() {}

	private static final String BOM = "\ufeff";
	private static final String NOT_UTF_8 = "the file is not UTF-8 text; save it as UTF-8";

	/**
	 * Strips spaces, tabs, line breaks and a byte-order mark. Other whitespace is kept, because the
	 * clients' languages disagree on what counts as whitespace.
	 */
	static String trim(String text) {
		String inner = text.replaceAll("^[ \t\r\n]+|[ \t\r\n]+$", "");
		return inner.startsWith(BOM) ? trim(inner.substring(1)) : inner;
	}

	/** Trims the text and removes one pair of enclosing quotes, as found in .env files. */
	public static String unquote(String text) {
		String inner = trim(text);
		int last = inner.length() - 1;
		boolean isQuoted =
				last > 0 && inner.charAt(0) == inner.charAt(last) && "\"'".indexOf(inner.charAt(0)) >= 0;
		return isQuoted ? trim(inner.substring(1, last)) : inner;
	}

	/** Decodes UTF-8, with or without a byte-order mark. Line endings are preserved. */
	public static String decode(byte[] file) {
		String text;
		try {
			text = StandardCharsets.UTF_8.newDecoder().decode(ByteBuffer.wrap(file)).toString();
		} catch (CharacterCodingException e) {
			throw new IllegalArgumentException(NOT_UTF_8, e);
		}

		// ASCII text that was saved as UTF-16 is valid UTF-8, in which every other byte is NUL.
		if (text.indexOf('\0') >= 0) throw new IllegalArgumentException(NOT_UTF_8);
		return text.startsWith(BOM) ? text.substring(1) : text;
	}
}
