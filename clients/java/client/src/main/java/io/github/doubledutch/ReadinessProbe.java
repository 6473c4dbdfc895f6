package io.github.doubledutch;

import io.github.doubledutch.transport.Clock;
import io.github.doubledutch.transport.Lane;
import io.github.doubledutch.transport.Reply;
import io.github.doubledutch.transport.Request;
import io.github.doubledutch.transport.Transport;
import io.github.doubledutch.values.Endpoint;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;

/**
 * Moves a client with one address off a node that is not ready. Safe for concurrent use.
 *
 * <p>That address may be a load balancer that moves only new connections off a partitioned node.
 * The client keeps its connections until a new one has reached a ready node, because after a loss
 * of quorum the old ones are the first to work again.
 */
final class ReadinessProbe {
	static final Request REQUEST = Request.get("/readyz", body -> true).inLane(Lane.IMMEDIATE);

	/** The least time between two probes, in seconds. Each costs a handshake. */
	private static final double INTERVAL = 5;

	private final Settings settings;
	private final Transport transport;
	private final Clock clock;
	private final Set<Future<?>> probes = ConcurrentHashMap.newKeySet();
	/** The earliest time for the next probe. Guarded by this. */
	private double nextProbe = Double.NEGATIVE_INFINITY;

	ReadinessProbe(Settings settings, Transport transport, Clock clock) {
		this.settings = settings;
		this.transport = transport;
		this.clock = clock;
	}

	/** Returns whether a reply to {@link #REQUEST} is from a ready node. */
	static boolean saysReady(Reply reply) {
		return reply instanceof Reply.Received received && received.text().strip().equals("ok");
	}

	/** Reacts to the error "unavailable", without blocking. */
	void leaveUnreadyNode(Endpoint server) {
		if (settings.servers().size() > 1 || !takeTurn()) return;

		transport.separate().ifPresent(separate -> {
			FutureTask<Void> probe = new FutureTask<>(() -> closeIdleIfReady(server, separate), null);
			probes.removeIf(Future::isDone);
			if (Background.tryRun(probe)) probes.add(probe);
		});
	}

	/** Aborts the probes in progress. */
	void cancel() {
		probes.forEach(probe -> probe.cancel(true));
	}

	private synchronized boolean takeTurn() {
		double now = clock.now();
		if (now < nextProbe) return false;

		nextProbe = now + INTERVAL;
		return true;
	}

	private void closeIdleIfReady(Endpoint server, Transport separate) {
		try {
			// The header keeps the probe from using up a fault in an application's test; see ddtest.
			Request marked = REQUEST.with("Readiness-Probe", "1");
			Request request = Attempts.withApiKey(marked, settings.apiKey().get());
			Reply reply = separate.send(server, request, settings.tryTimeout());
			if (saysReady(reply)) transport.closeIdleConnections(server);
		} catch (InterruptedException e) {
			Thread.currentThread().interrupt();
		} finally {
			separate.closeIdleConnections();
		}
	}
}
