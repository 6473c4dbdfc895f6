package io.github.doubledutch.transport;

import java.math.BigDecimal;
import java.math.BigInteger;
import java.util.ArrayList;
import java.util.HexFormat;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.regex.Pattern;

/**
 * Reads and writes JSON (RFC 8259). An object is a {@link Map} and an array is a {@link List}. An
 * integer of up to 18 digits is a {@link Long}, and any other number is a {@link Double}.
 */
public final class Json {
	private static final int MAX_DEPTH = 500;
	private static final Pattern INTEGER = Pattern.compile("-?(?:0|[1-9]\\d{0,17})");
	private static final Pattern NUMBER =
			Pattern.compile("-?(0|[1-9]\\d*)(\\.\\d+)?([eE][+-]?\\d+)?");

	private final String text;
	private int position;
	private int depth;

	private Json(String text) {
		this.text = text;
	}

	/** Parses a value. Throws an {@link IllegalArgumentException} if the text is not JSON. */
	public static Object read(String text) {
		Json json = new Json(text);
		Object value = json.value();
		if (json.peek() != END) throw json.syntaxError();
		return value;
	}

	/**
	 * Serializes a value. Throws an {@link IllegalArgumentException} if JSON cannot represent it.
	 */
	public static String write(Object value) {
		StringBuilder out = new StringBuilder();
		write(value, out, 0);
		return out.toString();
	}

	private static void write(Object value, StringBuilder out, int depth) {
		if (depth > MAX_DEPTH) {
			throw new IllegalArgumentException(
					"the value is cyclic or nested more than " + MAX_DEPTH + " levels deep");
		}

		switch (value) {
			case null -> out.append("null");
			case Boolean _, Long _, Integer _, Short _, Byte _, BigInteger _, BigDecimal _ -> out.append(value);
			case Number number when Double.isFinite(number.doubleValue()) -> out.append(number.doubleValue());
			case Number number -> throw new IllegalArgumentException("JSON cannot represent " + number);
			case CharSequence characters -> writeString(characters, out);
			case Map<?, ?> object -> writeObject(object, out, depth);
			case Iterable<?> array -> writeArray(array, out, depth);
			default -> throw new IllegalArgumentException("JSON cannot represent a " + value.getClass().getName());
		}
	}

	private static void writeObject(Map<?, ?> object, StringBuilder out, int depth) {
		String separator = "{";
		for (Map.Entry<?, ?> field : object.entrySet()) {
			writeString(String.valueOf(field.getKey()), out.append(separator));
			write(field.getValue(), out.append(':'), depth + 1);
			separator = ",";
		}
		out.append(object.isEmpty() ? "{}" : "}");
	}

	private static void writeArray(Iterable<?> array, StringBuilder out, int depth) {
		String separator = "[";
		for (Object element : array) {
			write(element, out.append(separator), depth + 1);
			separator = ",";
		}
		out.append(separator.equals("[") ? "[]" : "]");
	}

	private static void writeString(CharSequence text, StringBuilder out) {
		out.append('"');
		for (int i = 0; i < text.length(); i++) {
			char character = text.charAt(i);
			if (character == '"' || character == '\\') {
				out.append('\\').append(character);
			} else if (Character.isISOControl(character) || Character.isSurrogate(character)) {
				out.append("\\u").append(HexFormat.of().toHexDigits(character));
			} else {
				out.append(character);
			}
		}
		out.append('"');
	}

	/** What {@link #peek} returns at the end of the text. */
	private static final char END = '\uffff';

	/** Skips whitespace and returns the next character without consuming it. */
	private char peek() {
		while (position < text.length() && " \t\r\n".indexOf(text.charAt(position)) >= 0) position++;
		return position < text.length() ? text.charAt(position) : END;
	}

	private IllegalArgumentException syntaxError() {
		return new IllegalArgumentException("invalid JSON at offset " + position);
	}

	/** Consumes the next character if it is the expected one. */
	private boolean skip(char expected) {
		if (peek() != expected) return false;
		position++;
		return true;
	}

	private void expect(char expected) {
		if (!skip(expected)) throw syntaxError();
	}

	private Object value() {
		depth++;
		if (depth > MAX_DEPTH) throw syntaxError();

		try {
			return switch (peek()) {
				case '{' -> object();
				case '[' -> array();
				case '"' -> string();
				case 't' -> literal("true", true);
				case 'f' -> literal("false", false);
				case 'n' -> literal("null", null);
				default -> number();
			};
		} finally {
			depth--;
		}
	}

	private Map<String, Object> object() {
		Map<String, Object> fields = new LinkedHashMap<>();
		expect('{');
		if (skip('}')) return fields;

		do {
			if (peek() != '"') throw syntaxError();
			String name = string();
			expect(':');
			fields.put(name, value());
		} while (skip(','));
		expect('}');
		return fields;
	}

	private List<Object> array() {
		List<Object> elements = new ArrayList<>();
		expect('[');
		if (skip(']')) return elements;

		do {
			elements.add(value());
		} while (skip(','));
		expect(']');
		return elements;
	}

	private Object literal(String literal, Object value) {
		if (!text.startsWith(literal, position)) throw syntaxError();
		position += literal.length();
		return value;
	}

	private Object number() {
		int from = position;
		while (position < text.length() && "+-.0123456789Ee".indexOf(text.charAt(position)) >= 0) {
			position++;
		}

		String number = text.substring(from, position);
		if (INTEGER.matcher(number).matches()) return Long.valueOf(number);
		if (!NUMBER.matcher(number).matches()) throw syntaxError();
		return Double.valueOf(number);
	}

	private String string() {
		StringBuilder value = new StringBuilder();
		for (position++; position < text.length(); position++) {
			char character = text.charAt(position);
			if (character == '"') {
				position++;
				return value.toString();
			}
			if (character < ' ') throw syntaxError();
			value.append(character == '\\' ? escaped() : character);
		}
		throw syntaxError();
	}

	/** Reads an escape sequence, and leaves the position on its last character. */
	private char escaped() {
		position++;
		int plain = position < text.length() ? "\"\\/bfnrt".indexOf(text.charAt(position)) : -1;
		if (plain >= 0) return "\"\\/\b\f\n\r\t".charAt(plain);

		if (position + 5 > text.length() || text.charAt(position) != 'u') throw syntaxError();
		for (int digits = 0; digits < 4; digits++) {
			position++;
			if (!HexFormat.isHexDigit(text.charAt(position))) throw syntaxError();
		}
		return (char) HexFormat.fromHexDigits(text, position - 3, position + 1);
	}
}
