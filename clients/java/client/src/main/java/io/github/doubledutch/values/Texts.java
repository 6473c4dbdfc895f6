package io.github.doubledutch.values;

import java.nio.ByteBuffer;
import java.nio.charset.CharacterCodingException;
import java.nio.charset.Charset;
import java.nio.charset.StandardCharsets;
import java.util.stream.IntStream;

/** Removes the padding, quotes and encodings that editors, shells and spreadsheets add to text. */
public final class Texts {
	private Texts() {}

	private static final String BOM = "\ufeff";

	/**
	 * Strips spaces, tabs, line breaks and a byte-order mark. Other whitespace is kept, because the
	 * clients' languages disagree on what counts as whitespace.
	 */
	static String trim(String text) {
		String inner = text.replaceAll("^[ \t\r\n]+|[ \t\r\n]+$", "");
		return inner.startsWith(BOM) ? trim(inner.substring(1)) : inner;
	}

	/** Trims the text and removes one pair of enclosing quotes, as found in .env files. */
	static String unquote(String text) {
		String inner = trim(text);
		int last = inner.length() - 1;
		boolean isQuoted =
				last > 0 && inner.charAt(0) == inner.charAt(last) && "\"'".indexOf(inner.charAt(0)) >= 0;
		return isQuoted ? trim(inner.substring(1, last)) : inner;
	}

	/** Decodes UTF-8 or UTF-16, with or without a byte-order mark. Line endings are preserved. */
	public static String decode(byte[] file) {
		if (hasPrefix(file, 0xff, 0xfe, 0, 0) || hasPrefix(file, 0, 0, 0xfe, 0xff)) {
			throw new IllegalArgumentException("the file is UTF-32; save it as UTF-8");
		}

		// Without a byte-order mark, UTF-16 shows in the zero byte of its first ASCII character.
		Charset charset = StandardCharsets.UTF_8;
		if (file.length > 1 && (hasPrefix(file, 0xff, 0xfe) || (file[0] != 0 && file[1] == 0))) {
			charset = StandardCharsets.UTF_16LE;
		} else if (file.length > 1 && (hasPrefix(file, 0xfe, 0xff) || (file[0] == 0 && file[1] != 0))) {
			charset = StandardCharsets.UTF_16BE;
		}

		String text;
		try {
			text = charset.newDecoder().decode(ByteBuffer.wrap(file)).toString();
		} catch (CharacterCodingException e) {
			throw new IllegalArgumentException(
					"the file is not valid " + charset + "; save it as UTF-8", e);
		}

		if (text.indexOf('\0') >= 0) {
			throw new IllegalArgumentException("the file is not text: it contains NUL bytes");
		}
		return text.startsWith(BOM) ? text.substring(1) : text;
	}

	private static boolean hasPrefix(byte[] file, int... bytes) {
		return file.length >= bytes.length
				&& IntStream.range(0, bytes.length).allMatch(i -> (file[i] & 0xff) == bytes[i]);
	}
}
