package io.github.doubledutch.ddtest;

import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;

/** An injected fault. A matching request triggers it. */
public final class Fault {
	/** Handles a matching request in place of the proxy. */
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

	/** Applies the fault if the request matches, and returns whether it did. */
	boolean apply(Exchange exchange) throws IOException, InterruptedException {
		boolean matches = call.matches(exchange) && (name == null || exchange.matchOrWithhold(name));
		// Of several concurrent requests, only the one that removes a one-time fault triggers it.
		if (!matches || (once && !active.remove(this))) return false;

		action.on(exchange, () -> {
			count.incrementAndGet();
			firstTrigger.countDown();
		});
		return true;
	}

	/**
	 * Waits until a request has triggered the fault. If the fault forwards the request, the server
	 * has executed it by then.
	 */
	public void await() throws InterruptedException {
		Duration timeout = TestServer.TIMEOUT;
		if (!firstTrigger.await(timeout.toSeconds(), TimeUnit.SECONDS)) {
			throw new AssertionError("no matching request arrived within " + timeout.toSeconds() + " s");
		}
	}

	/** Returns how many requests have triggered the fault. */
	public int count() {
		return count.get();
	}

	/** Removes the fault, so that it affects no further requests. */
	public void stop() {
		active.remove(this);
	}
}
