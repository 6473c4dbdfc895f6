package io.github.doubledutch.wire;

import java.io.IOException;
import java.net.http.HttpResponse.BodySubscribers;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Flow;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;

/**
 * Reads a streamed response body line by line. Unlike a reader over the HTTP client's input stream,
 * a blocked read has a timeout, can be interrupted, and ends when another thread closes the stream.
 */
public final class LineStream implements Flow.Subscriber<String> {
	/** Holds at most one line. An empty element marks the end of the stream. */
	private final BlockingQueue<Optional<String>> lines = new LinkedBlockingQueue<>();
	private final CompletableFuture<Flow.Subscription> subscription = new CompletableFuture<>();
	/** Completes when the stream has ended, failed or been closed. */
	final CompletableFuture<Void> ended = new CompletableFuture<>();

	static LineStream of(Flow.Publisher<List<ByteBuffer>> body) {
		LineStream stream = new LineStream();
		body.subscribe(BodySubscribers.fromLineSubscriber(stream));
		return stream;
	}

	/**
	 * Returns the next line, or throws if the stream ends or is idle for {@code timeout} seconds.
	 */
	public String readLine(double timeout) throws IOException, InterruptedException {
		subscription.thenAccept(source -> source.request(1));
		Optional<String> line = lines.poll((long) (timeout * 1e9), TimeUnit.NANOSECONDS);
		if (line == null) throw new IOException("the stream has been idle for " + timeout + " s");
		return line.orElseThrow(() -> new IOException("the stream has ended"));
	}

	/** Closes the connection and wakes a blocked reader. */
	public void close() {
		subscription.thenAccept(Flow.Subscription::cancel);
		onComplete();
	}

	@Override
	public void onSubscribe(Flow.Subscription source) {
		subscription.complete(source);
	}

	@Override
	public void onNext(String line) {
		lines.add(Optional.of(line));
	}

	@Override
	public void onError(Throwable error) {
		onComplete();
	}

	@Override
	public void onComplete() {
		lines.add(Optional.empty());
		ended.complete(null);
	}
}
