package io.github.doubledutch;

import io.github.doubledutch.transport.Clock;
import io.github.doubledutch.values.Files;
import java.io.IOException;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.util.Arrays;
import java.util.function.Supplier;

/**
 * A credential in a file that may be replaced at run time, like a Kubernetes secret. Safe for
 * concurrent use.
 */
final class ReloadedFile<T> implements Supplier<T> {
	/** The minimum time between two reads, in seconds. */
	private static final double RELOAD_INTERVAL = 1;

	interface Parser<T> {
		T parse(byte[] content) throws IOException, GeneralSecurityException;
	}

	private record Version<T>(byte[] content, T value) {}

	private final Path file;
	private final Clock clock;
	private final Parser<T> parser;
	private volatile Version<T> current;
	private volatile double readAt;

	/** Reads the file for the first time. */
	ReloadedFile(Path file, Clock clock, Parser<T> parser)
			throws IOException, GeneralSecurityException {
		this.file = file;
		this.clock = clock;
		this.parser = parser;
		readAt = clock.now();
		read();
	}

	private void read() throws IOException, GeneralSecurityException {
		byte[] content = Files.read(file);
		if (current == null || !Arrays.equals(content, current.content)) {
			current = new Version<>(content, parser.parse(content));
		}
	}

	/** Returns the value of the last valid content. It is the same object until that changes. */
	@Override
	public T get() {
		return clock.now() - readAt < RELOAD_INTERVAL ? current.value : reload();
	}

	/** Like {@link #get}, but reads the file however recently it was read. */
	T reload() {
		readAt = clock.now();
		try {
			// A pipe can be read only once.
			if (file.toFile().isFile()) read();
		} catch (IOException | GeneralSecurityException | IllegalArgumentException e) {
			ApiClient.LOG.log(System.Logger.Level.DEBUG,
					"failed to reload " + file + "; keeping its previous content: " + e.getMessage());
		}
		return current.value;
	}
}
