package io.github.doubledutch.ddtest;

import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;

/** Something that goes wrong with requests: it waits for them, or has met them. */
public final class Fault {
	/** What is done to a request. */
	interface Action {
		void on(Exchange exchange, Runnable triggered) throws IOException, InterruptedException;
	}

	private final List<Fault> active;
	private final Call call;
	private final String name;
	private final boolean once;
	private final Action action;
	private final AtomicInteger count = new AtomicInteger();
	private final CountDownLatch firstTrigger = new CountDownLatch(1);

	Fault(List<Fault> active, Call call, String name, boolean once, Action action) {
		this.active = active;
		this.call = call;
		this.name = name;
		this.once = once;
		this.action = action;
	}

	/** Meets the request if it is one of those that are meant, and returns whether it has. */
	boolean apply(Exchange exchange) throws IOException, InterruptedException {
		boolean matches = call.matches(exchange) && (name == null || name.equals(exchange.name()));
		if (!matches || once && !active.remove(this)) return false;
		action.on(exchange, () -> {
			count.incrementAndGet();
			firstTrigger.countDown();
		});
		return true;
	}

	/** Waits until it has met a request. If the server executes the request, it has done so by then. */
	public void await() throws InterruptedException {
		Duration timeout = TestServer.TIMEOUT;
		if (!firstTrigger.await(timeout.toSeconds(), TimeUnit.SECONDS)) throw new AssertionError("no such request came within " + timeout.toSeconds() + " s");
	}

	/** Returns how many requests it has met. */
	public int count() {
		return count.get();
	}

	/** Ends it: it meets no further request. */
	public void stop() {
		active.remove(this);
	}
}
