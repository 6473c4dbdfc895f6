package io.github.doubledutch;

import io.github.doubledutch.values.Endpoint;
import io.github.doubledutch.wire.JsonObject;
import io.github.doubledutch.wire.Request;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.Iterator;
import java.util.Map;
import java.util.NoSuchElementException;
import java.util.concurrent.Future;
import java.util.concurrent.ThreadLocalRandom;

/**
 * What happens, event by event, for one thread. When a server fails, it goes on at another one. {@link #close} may be called by any thread, and ends the
 * iteration.
 */
public final class Events implements Iterable<Event>, Iterator<Event>, AutoCloseable {
	/** Seconds after which a stream is taken for dead. A living one has a comment every 15. */
	private static final double IDLE_TIMEOUT = 40;
	/** Seconds, at most, before a stream that broke is opened again. */
	private static final double MAX_RECONNECT_DELAY = 0.3;

	private final ClientContext context;
	private final String path;
	private volatile BufferedReader stream;
	private volatile boolean closed;
	private Endpoint server;
	private String lastEventId = "";
	private Event next;

	/** Returns when the stream has begun: what happens from then on is in it. */
	Events(ClientContext context, String path) {
		this.context = context;
		this.path = path;
		open();
	}

	private void open() {
		Request request = Request.get(path).with("Accept", "text/event-stream");
		Request resumed = lastEventId.isEmpty() ? request : request.with("Last-Event-ID", lastEventId);
		Response response = ClientContext.interruptibly(() -> context.api().call(resumed, context.api().defaultPolicy()));
		if (response.problem() != null) throw RefusedException.of(response.problem());
		server = response.from();
		stream = new BufferedReader(new InputStreamReader(response.stream(), StandardCharsets.UTF_8));
		if (closed) close();
	}

	@Override
	public Iterator<Event> iterator() {
		return this;
	}

	/** Waits for the next event. It is false only after {@link #close}. */
	@Override
	public boolean hasNext() {
		while (next == null && !closed) {
			try {
				next = read();
			} catch (IOException e) {
				if (!closed) reopen();
			}
		}
		return next != null && !closed;
	}

	private void reopen() {
		if (Thread.currentThread().isInterrupted()) throw new InterruptedCallException(new InterruptedException());
		context.api().failOverFrom(server);
		ClientContext.interruptibly(() -> {
			ApiClient.sleep(MAX_RECONNECT_DELAY * ThreadLocalRandom.current().nextDouble());
			return null;
		});
		boolean mayHaveMissed = lastEventId.isEmpty(); // the stream broke before its first event, so there is no place to go on from
		open();
		if (mayHaveMissed) next = Event.of(Event.MISSED, new JsonObject(Map.of("detail", "The connection was lost, and events may have been.")));
	}

	@Override
	public Event next() {
		if (!hasNext()) throw new NoSuchElementException("the events were closed");
		Event event = next;
		next = null;
		return event;
	}

	/** Reads an event, as browsers do (server-sent events). */
	private Event read() throws IOException {
		String kind = "";
		String data = "";
		String id = "";
		while (true) {
			String line = line();
			if (line.isEmpty() && !kind.isEmpty()) {
				if (!id.isEmpty()) lastEventId = id;
				return Event.of(kind, JsonObject.read(data));
			}
			String value = line.substring(line.indexOf(':') + 1).stripLeading();
			if (line.startsWith("event:")) kind = value;
			else if (line.startsWith("data:")) data = value;
			else if (line.startsWith("id:")) id = value;
		}
	}

	private String line() throws IOException {
		Future<?> idleTimer = Background.after(IDLE_TIMEOUT, () -> Background.run(this::closeStream));
		try {
			String line = stream.readLine();
			if (line == null) throw new IOException("the stream ended");
			return line;
		} finally {
			idleTimer.cancel(false);
		}
	}

	private void closeStream() {
		try {
			stream.close();
		} catch (IOException e) {
			ApiClient.LOG.log(System.Logger.Level.DEBUG, "a stream of events could not be closed", e);
		}
	}

	@Override
	public void close() {
		closed = true;
		closeStream();
	}
}
