package io.github.doubledutch;

import io.github.doubledutch.transport.JsonObject;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;

/** Passes each release request for one lease to the application, once. Safe for concurrent use. */
final class AskListener {
	private final BooleanSupplier isStopped;

	// Only a thread that holds the monitor changes these.
	private Consumer<Ask> listener;
	private volatile Ask pending;
	private volatile boolean wasAsked;

	AskListener(BooleanSupplier isStopped) {
		this.isStopped = isStopped;
	}

	/** Sets the listener, and calls it at once if a request is pending. */
	synchronized void set(Consumer<Ask> listener) {
		this.listener = listener;
		if (pending != null) Background.notifyListener(listener, pending);
	}

	/** Returns whether any request has arrived. It may have lapsed while the holder was finishing its work. */
	boolean wasAsked() {
		return wasAsked;
	}

	/** Records the pending release request; {@code fields} is empty if there is none. */
	void update(JsonObject fields) {
		Ask ask = fields.all().isEmpty() ? null : Ask.of(fields);
		if (ask == null && pending == null) return; // the other results of a response need not wait for the monitor

		synchronized (this) {
			boolean isNew = ask != null && (pending == null || !ask.since().equals(pending.since()));
			pending = ask;
			if (isNew) wasAsked = true;
			if (isNew && listener != null && !isStopped.getAsBoolean()) Background.notifyListener(listener, ask);
		}
	}
}
