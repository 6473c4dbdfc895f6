package io.github.doubledutch.transport;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.params.provider.Arguments.arguments;

import java.io.EOFException;
import java.io.IOException;
import java.net.ProtocolException;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.List;
import java.util.Random;
import java.util.function.IntSupplier;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;

/** In this test's messages, each character stands for one byte. */
class ResponseReaderTest {
	private static final String OK = "HTTP/1.1 200 OK\r\n";
	private static final String CHUNKED = OK + "Transfer-Encoding: chunked\r\n\r\n";
	private static final long SEED = 1;
	private static final int FUZZ_ROUNDS = 5000;

	private record Parsed(int status, String body, boolean isReusable) {}

	/** Returns a reader that gets the message in pieces of the supplied sizes, and then the end. */
	private static ResponseReader reader(String message, IntSupplier pieces) {
		ByteBuffer input = ISO_8859_1.encode(message);
		return new ResponseReader(to -> {
			int count = Math.min(pieces.getAsInt(), Math.min(input.remaining(), to.remaining()));
			to.put(input.slice(input.position(), count));
			input.position(input.position() + count);
			return count > 0;
		}, ByteBuffer.allocate(1 << 10));
	}

	private static Parsed parse(ResponseReader reader) throws IOException, InterruptedException {
		return new Parsed(reader.readHead(), reader.readBody(), reader.isReusable());
	}

	private static Parsed parse(String message) throws IOException, InterruptedException {
		return parse(reader(message, () -> Integer.MAX_VALUE));
	}

	static List<Arguments> validResponses() {
		Parsed reusable = new Parsed(200, "{}", true);
		Parsed last = new Parsed(200, "{}", false);
		return List.of(
				arguments(OK + "Content-Length: 2\r\n\r\n{}", reusable),
				arguments("HTTP/1.1 200\ncontent-LENGTH:\t2 \nEmpty:\n\n{}", reusable),
				arguments(OK + "Content-Length: 2\r\nContent-Length: 2\r\n\r\n{}", reusable),
				arguments("HTTP/1.1 103 Early Hints\r\nConnection: close\r\n\r\n" + OK + "Content-Length: 2\r\n\r\n{}", reusable),
				arguments(CHUNKED + "1;name=value\r\n{\r\n01 \r\n}\r\n0\r\nTrailer: x\r\n\r\n", reusable),
				arguments("HTTP/1.1 204 No Content\r\n\r\n", new Parsed(204, "", true)),
				arguments("HTTP/1.1 304 Not Modified\r\nContent-Length: 9\r\n\r\n", new Parsed(304, "", true)),
				arguments(OK + "\r\n{}", last),
				arguments("HTTP/1.0 200 OK\r\nContent-Length: 2\r\n\r\n{}", last),
				arguments(OK + "Connection: TE, Close\r\nContent-Length: 2\r\n\r\n{}", last),
				arguments(OK + "Connection: keep-alive\r\nConnection: close\r\nContent-Length: 2\r\n\r\n{}", last),
				arguments(OK + "Content-Length: 2\r\n\r\n{}surplus", last));
	}

	@ParameterizedTest
	@MethodSource("validResponses")
	void parsesWhatServersAndProxiesSend(String message, Parsed want) throws Exception {
		assertEquals(want, parse(message));
	}

	static List<Arguments> invalidResponses() {
		return List.of(
				arguments("-ERR unknown command\r\n", "is not HTTP"),
				arguments("HTTP/2 200\r\n\r\n", "status line"),
				arguments("HTTP/1.1 2000\r\n\r\n", "status line"),
				arguments(OK + "no colon\r\n\r\n", "header is malformed"),
				arguments(OK + "Content-Length : 2\r\n\r\n{}", "header is malformed"),
				arguments(OK + " Content-Length: 2\r\n\r\n{}", "header is malformed"),
				arguments(OK + "Content-Length: 1\r\n 2\r\n\r\n{}", "length is malformed"),
				arguments(OK + "Content-Type: a\u001b[2J\r\n\r\n", "control character"),
				arguments(OK + "A: b\rContent-Length: 2\r\n\r\n{}", "control character"),
				arguments(OK + "Content-Length: 2\r\nContent-Length: 1\r\n\r\n{}", "conflicting lengths"),
				arguments(OK + "Content-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", "conflicting lengths"),
				arguments(OK + "Transfer-Encoding: gzip, chunked\r\n\r\n0\r\n\r\n", "not chunked"),
				arguments(OK + "Content-Length: +2\r\n\r\n{}", "length is malformed"),
				arguments(OK + "Content-Length:\r\n\r\n", "length is malformed"),
				arguments(CHUNKED + "-1\r\n", "length is malformed"),
				arguments(CHUNKED + "10000000000000002\r\n{}\r\n0\r\n\r\n", "too large"),
				arguments(CHUNKED + "1\r\n{}\r\n0\r\n\r\n", "longer than declared"),
				arguments(OK + "Content-Length: " + (ResponseReader.MAX_BODY + 1) + "\r\n\r\n{", "exceeds 64 MiB"),
				arguments(OK + "A: b\r\n".repeat(ResponseReader.MAX_HEAD / 6), "exceed 64 KiB"),
				arguments("HTTP/1.1 100 Continue\r\n\r\n".repeat(ResponseReader.MAX_HEAD / 20), "exceed 64 KiB"),
				arguments(CHUNKED + "0\r\n" + "A: b\r\n".repeat(ResponseReader.MAX_HEAD / 5), "exceed 64 KiB"));
	}

	@ParameterizedTest(name = "{index}: {1}")
	@MethodSource("invalidResponses")
	void rejectsWhatIsAmbiguousOrTooLarge(String message, String wantReason) {
		String reason = assertThrows(ProtocolException.class, () -> parse(message)).getMessage();
		assertTrue(reason.contains(wantReason), reason);
	}

	private static ResponseReader endlessResponse() throws Exception {
		ResponseReader reader = reader(OK + "\r\n", () -> Integer.MAX_VALUE);
		reader.readHead();
		reader.continueFrom(to -> {
			Arrays.fill(to.array(), (byte) 'x');
			to.position(to.limit());
			return true;
		});
		return reader;
	}

	@Test
	void endlessBodyOrLineIsRejected() throws Exception {
		assertThrows(ProtocolException.class, endlessResponse()::readBody);
		assertThrows(ProtocolException.class, endlessResponse()::readBodyLine);
	}

	@Test
	void linesAndCharactersMaySpanChunks() throws Exception {
		ResponseReader reader = reader(CHUNKED + "4\r\na\r\n\u00c3\r\n7\r\n\u00a4\n\nrest\r\n0\r\n\r\n", () -> 1);
		reader.readHead();

		assertEquals("a", reader.readBodyLine());
		assertEquals("ä", reader.readBodyLine());
		assertEquals("", reader.readBodyLine());
		assertNull(reader.readBodyLine());
	}

	@Test
	void randomResponseIsParsedInAnyPiecesButNotIfItIsTruncated() throws Exception {
		Random random = new Random(SEED);
		for (int round = 0; round < FUZZ_ROUNDS; round++) {
			int status = 400 + random.nextInt(200);
			String body = randomText(random, random.nextInt(1 << random.nextInt(12)));
			String message = randomResponse(random, status, body);
			IntSupplier pieces = () -> 1 + random.nextInt(1 << random.nextInt(12));

			assertEquals(new Parsed(status, body, true), parse(reader(message, pieces)), message);

			String truncated = message.substring(0, random.nextInt(message.length()));
			assertThrows(EOFException.class, () -> parse(reader(truncated, pieces)), truncated);
		}
	}

	/** A parser that throws anything but an IOException, or never ends, fails here too. */
	@Test
	void corruptResponseHasTheSameOutcomeInAnyPieces() throws Exception {
		Random random = new Random(SEED);
		int rejected = 0;
		for (int round = 0; round < FUZZ_ROUNDS; round++) {
			String message = corrupt(random, randomResponse(random, 200, randomText(random, random.nextInt(40))));
			String outcome = outcome(reader(message, () -> Integer.MAX_VALUE));

			assertEquals(outcome, outcome(reader(message, () -> 1 + random.nextInt(3))), message);
			assertFalse(outcome.startsWith("rejected") && outcome.chars().anyMatch(Character::isISOControl), message);
			if (outcome.startsWith("rejected")) rejected++;
		}
		assertTrue(rejected > FUZZ_ROUNDS / 10 && rejected < FUZZ_ROUNDS * 9 / 10, rejected + " were rejected");
	}

	private static String outcome(ResponseReader reader) throws InterruptedException {
		try {
			return reader.readHead() + " " + reader.readBody();
		} catch (IOException e) {
			return "rejected: " + e.getMessage();
		}
	}

	/** Returns text with line breaks, digits and characters of several bytes. */
	private static String randomText(Random random, int length) {
		int[] alphabet = "ab0:;\r\n ä€🔒".codePoints().toArray();
		int[] text = random.ints(length, 0, alphabet.length).map(index -> alphabet[index]).toArray();
		return new String(text, 0, length);
	}

	private static String randomResponse(Random random, int status, String body) {
		StringBuilder message = new StringBuilder();
		if (random.nextInt(8) == 0) message.append("HTTP/1.1 100 Continue\r\n\r\n");
		message.append("HTTP/1.1 " + status + " Reason\r\n");
		for (int i = random.nextInt(4); i > 0; i--) message.append("Header-" + i + ": " + random.nextLong() + "\r\n");

		String bytes = new String(body.getBytes(UTF_8), ISO_8859_1);
		if (random.nextBoolean()) return message + "Content-Length: " + bytes.length() + "\r\n\r\n" + bytes;

		message.append("Transfer-Encoding: chunked\r\n\r\n");
		for (int start = 0; start < bytes.length();) {
			int size = 1 + random.nextInt(bytes.length() - start);
			message.append(Integer.toHexString(size)).append(random.nextInt(8) == 0 ? ";a=b\r\n" : "\r\n");
			message.append(bytes, start, start + size).append("\r\n");
			start += size;
		}
		return message + (random.nextBoolean() ? "0\r\n\r\n" : "0\r\nTrailer: x\r\n\r\n");
	}

	private static String corrupt(Random random, String message) {
		List<String> fragments = List.of("", "\r", "\n", "\r\n", ":", ";", " ", "-", "0", "ffffffff", "9999999999", OK,
				"Content-Length: 1\r\n", "Transfer-Encoding: chunked\r\n");

		StringBuilder corrupted = new StringBuilder(message);
		for (int edits = 1 + random.nextInt(3); edits > 0; edits--) {
			int start = random.nextInt(corrupted.length());
			String fragment = random.nextBoolean()
					? fragments.get(random.nextInt(fragments.size()))
					: Character.toString(random.nextInt(256));
			corrupted.replace(start, start + random.nextInt(3), fragment);
		}
		return corrupted.toString();
	}
}
