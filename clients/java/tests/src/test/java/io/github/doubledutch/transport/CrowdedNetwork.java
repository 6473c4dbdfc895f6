package io.github.doubledutch.transport;

import io.github.doubledutch.transport.ConnectionQueue.Ticket;
import io.github.doubledutch.values.Endpoint;
import java.util.List;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;

/**
 * A network on which the requests to the host "crowded" wait in a real connection queue, behind a
 * burst that the test scripts. Only the test's own thread advances the virtual time.
 */
public final class CrowdedNetwork implements Clock, Transport {
	/** The seconds between two responses to the burst. It is exact in binary. */
	public static final double STEP = 0.125;

	/** Until when the server responds to the burst. */
	public volatile double movesUntil = Double.POSITIVE_INFINITY;
	/** When the burst ends. */
	public volatile double endsAt = Double.POSITIVE_INFINITY;
	/** The lane of each attempt so far, at any host. */
	public final List<Lane> lanes = new CopyOnWriteArrayList<>();
	/** Opens when a background thread waits in the queue. */
	public final CountDownLatch backgroundIsQueued = new CountDownLatch(1);

	private final Clock clock;
	private final Transport network;
	private final Thread owner = Thread.currentThread();
	private final ConnectionQueue queue;
	private final Queue<Ticket> burst = new ConcurrentLinkedQueue<>();

	public CrowdedNetwork(Clock clock, Transport network) {
		this.clock = clock;
		this.network = network;
		queue = new ConnectionQueue(this, watcher -> {}, 1);
		startBurst();
	}

	public void startBurst() {
		for (int i = 0; i < ConnectionQueue.QUEUE_THRESHOLD; i++) burst.add(queue.enter(Lane.IMMEDIATE, false));
	}

	public void endBurst() {
		while (!burst.isEmpty()) burst.remove().close();
	}

	/** Lets the burst run to its end, for a request that waits in a background thread. */
	public void runBurst() throws InterruptedException {
		while (!burst.isEmpty()) await(null, STEP);
	}

	@Override
	public double now() {
		return clock.now();
	}

	@Override
	public void sleep(double seconds) throws InterruptedException {
		clock.sleep(seconds);
	}

	@Override
	public void await(CountDownLatch latch, double seconds) throws InterruptedException {
		if (Thread.currentThread() != owner) {
			backgroundIsQueued.countDown();
			latch.await();
			return;
		}

		sleep(Math.min(seconds, STEP));
		if (now() <= movesUntil) burst.element().recordResponse(200, false);
		if (now() >= endsAt) endBurst();
	}

	@Override
	public Reply send(Endpoint to, Request request, double timeout) throws InterruptedException {
		return network.send(to, request, timeout);
	}

	@Override
	public Reply send(Endpoint to, Request request, double timeout, QueueWait queueWait) throws InterruptedException {
		lanes.add(request.lane());
		if (!to.host().equals("crowded")) return send(to, request, timeout);

		queueWait.start(this, 0, timeout, 3);
		try (Ticket ticket = queue.enter(request.lane(), request.isLongPoll())) {
			if (!queueWait.awaitAdmission(ticket)) return NetworkErrors.stillQueued(to, queueWait, false);
			ticket.recordConnection();
			return send(to, request, queueWait.remaining());
		}
	}
}
