package io.github.doubledutch.transport;

import java.util.EnumMap;
import java.util.Map;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Executor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.LockSupport;

/**
 * Bounds the TLS handshakes in progress for one pool, but not the connections. Safe for
 * concurrent use. Times are in seconds.
 *
 * <p>Each request that finds no idle connection opens one, and a handshake costs as
 * much CPU as several requests. In a burst, the handshakes would starve each other and the
 * renewals, and each timeout would start another. So a request takes a {@link Ticket} first, and
 * looks for a connection only when that ticket is admitted.
 *
 * <p><b>The rule.</b> A ticket is admitted at once if nobody is queued, and fewer than
 * {@link #QUEUE_THRESHOLD} requests lack a connection. One in {@link Lane#IMMEDIATE} always is. Any
 * other waits in its {@link Lane}, and the most urgent ticket is admitted when:
 *
 * <ol>
 * <li>a response returns a connection, which that ticket can then use;
 * <li>fewer than {@link #MAX_HANDSHAKES} plus {@link #headroom} requests lack a connection, unless
 *     the process is busy with {@link #BUSY_REQUESTS} that will soon return theirs, and no
 *     connection is {@link #spare};
 * <li>a processor is idle, because the requests then wait for the network and not for the CPU. This
 *     also raises the headroom; or
 * <li>a connection fails, so that nobody queues for long at a server that is down.
 * </ol>
 *
 * <p><b>An example.</b> A new client on one busy core gets 200 try-locks at once. Eight are
 * admitted and open connections, and 192 queue. Each response admits one more (1), so the burst
 * shares about eight connections, and a release gets the next that returns. Had they
 * been 200 waiters, whose long polls keep their connections, they would all have got one, two
 * handshakes at a time (2). With a distant or silent server, the core would have been idle, and the
 * pool would have grown by up to 100 connections per second (3).
 *
 * <p>{@link QueueWait} says what the wait does to a request's timeout, and docs/adr/0038-bursts.md
 * has the rejected alternatives.
 *
 * <p>The queue takes no lock, because a renewal must not wait for a virtual thread that has no
 * carrier. Its counters are therefore read one at a time, and may admit a ticket too many.
 */
final class ConnectionQueue {
	/**
	 * How many requests may lack a connection before a queue forms. Ordinary programs rarely get
	 * there. With many more, these first requests would time out behind each other's handshakes.
	 */
	static final int QUEUE_THRESHOLD = 8;
	/**
	 * How many requests may lack a connection while others queue. It is lower than the threshold,
	 * because each handshake is then followed by another, and renewals need a share of the CPU.
	 */
	static final int MAX_HANDSHAKES = 2;
	/** With this many quick requests in progress, more connections would only share the same CPU. */
	static final int BUSY_REQUESTS = 8;
	/**
	 * How many tickets a failed connection admits. If all connections fail, the admissions double
	 * with each round trip and soon empty the queue. If only a third do, as behind a load balancer
	 * with one dead node, they die out, and the bound holds.
	 */
	static final int ADMITTED_PER_FAILURE = 2;
	/** About the CPU time of a handshake. Each idle processor admits one ticket this often. */
	private static final long IDLE_CHECK_NANOS = TimeUnit.MILLISECONDS.toNanos(10);
	/** Bounds how fast the pool grows on a large machine, because the server computes each handshake too. */
	private static final int MAX_PROCESSORS = 8;

	private static final Lane[] LANES = Lane.values();
	private static final Lane[] TAKING_TURNS = {Lane.ESTABLISHED, Lane.NEW_WAITER, Lane.OTHER};

	private final Clock clock;
	private final Executor threads;
	private final int processors;

	private final Map<Lane, Queue<Ticket>> waiting = new EnumMap<>(Lane.class);
	/** The index in {@link #TAKING_TURNS} of the lane that was served last. */
	private volatile int lastServed;

	/**
	 * The admitted requests that have no connection yet. Those that find an idle one leave this
	 * count almost at once.
	 */
	private final AtomicInteger connecting = new AtomicInteger();
	/** The admitted requests that are not long polls, and so will soon return their connections. */
	private final AtomicInteger quick = new AtomicInteger();
	/**
	 * The returned connections that nobody has taken. A busy process may use those, or a warm pool
	 * would serve only {@link #BUSY_REQUESTS} at a time. Idle connections are closed without notice to the
	 * queue, so they do not lift the bound on handshakes.
	 */
	private final AtomicInteger spare = new AtomicInteger();

	/** The threads of the admitted requests. Each that is busy is taken to occupy one processor. */
	final BusyThreads busy = new BusyThreads();
	/** Whether a thread is in {@link #admitWhileIdle}. */
	private final AtomicBoolean isWatched = new AtomicBoolean();
	/**
	 * By how much idle processors have raised {@link #MAX_HANDSHAKES}. This keeps slow and hung
	 * handshakes from blocking the queue. Only the watching thread changes it.
	 */
	private volatile int headroom;

	/** When the server last showed that the queue is moving. */
	private volatile double lastProgress = Double.NEGATIVE_INFINITY;

	/** @param threads runs each task at once, in a thread that may block */
	ConnectionQueue(Clock clock, Executor threads, int processors) {
		this.clock = clock;
		this.threads = threads;
		this.processors = Math.min(processors, MAX_PROCESSORS);
		for (Lane lane : LANES) waiting.put(lane, new ConcurrentLinkedQueue<>());
	}

	/** Admits or queues a request. The caller must close the ticket when the request has ended. */
	Ticket enter(Lane lane, boolean isLongPoll) {
		Ticket ticket = new Ticket(lane, isLongPoll);
		if (lane == Lane.IMMEDIATE) {
			connecting.incrementAndGet();
			ticket.admit();
		} else if (!hasWaiting() && reserveBelow(QUEUE_THRESHOLD)) {
			ticket.admit();
		} else {
			ticket.wasQueued = true;
			waiting.get(lane).add(ticket);
			admitWithinBound();
			watchForIdleProcessors();
		}
		return ticket;
	}

	private boolean hasWaiting() {
		for (Lane lane : LANES) {
			if (!waiting.get(lane).isEmpty()) return true;
		}
		return false;
	}

	/** Admits tickets by case 2 of the rule. */
	private void admitWithinBound() {
		while (hasWaiting()) {
			boolean isBusy = quick.get() >= BUSY_REQUESTS;
			if (isBusy && spare.get() == 0) return;
			if (!reserveBelow(MAX_HANDSHAKES + headroom)) return;
			admitReserved();
		}
	}

	/** Admits up to this many tickets, by case 1, 3 or 4 of the rule. */
	private void admitBeyondBound(int count) {
		for (int i = 0; i < count && hasWaiting(); i++) {
			connecting.incrementAndGet();
			admitReserved();
		}
	}

	/** Counts one more request as connecting, unless there are already this many. */
	private boolean reserveBelow(int limit) {
		for (;;) {
			int count = connecting.get();
			if (count >= limit) return false;
			if (connecting.compareAndSet(count, count + 1)) return true;
		}
	}

	/** Admits the most urgent ticket, which the caller has already counted as connecting. */
	private void admitReserved() {
		Ticket next = removeMostUrgent();
		if (next != null) next.admit();
		else connecting.decrementAndGet(); // another thread has taken the last ticket
	}

	private Ticket removeMostUrgent() {
		Ticket next = waiting.get(Lane.RENEWAL).poll();
		if (next == null) next = waiting.get(Lane.RELEASE).poll();

		int index = lastServed;
		for (int tried = 0; next == null && tried < TAKING_TURNS.length; tried++) {
			index = (index + 1) % TAKING_TURNS.length;
			lastServed = index;
			next = waiting.get(TAKING_TURNS[index]).poll();
		}
		return next;
	}

	/** Makes sure that one thread runs {@link #admitWhileIdle} while tickets wait. */
	private void watchForIdleProcessors() {
		if (!hasWaiting() || isWatched.getAndSet(true)) return;

		try {
			threads.execute(this::admitWhileIdle);
		} catch (OutOfMemoryError e) {
			isWatched.set(false); // the queue moves without it, and the next ticket tries again
		}
	}

	private void admitWhileIdle() {
		try {
			while (hasWaiting()) {
				LockSupport.parkNanos(IDLE_CHECK_NANOS);
				admitForIdleProcessors();
			}
		} finally {
			headroom = 0;
			isWatched.set(false);
		}
		watchForIdleProcessors(); // a ticket may have arrived just before the flag was cleared
	}

	/** Admits tickets by case 3 of the rule. While no processor is idle, the headroom shrinks. */
	void admitForIdleProcessors() {
		int idle = processors - busy.count();
		if (idle > 0) {
			headroom += idle;
			admitBeyondBound(idle);
		} else if (headroom > 0) {
			headroom--;
		}
	}

	/**
	 * One request's place in the queue, and then in the counters. It goes through these states, and
	 * can be closed in any of them:
	 *
	 * <pre>
	 * state       counted in                               until
	 * queued      waiting                                  admit
	 * connecting  connecting; quick, unless a long poll    recordConnection
	 * connected   quick, unless a long poll                close
	 * </pre>
	 */
	final class Ticket implements AutoCloseable {
		private final Lane lane;
		private final boolean isLongPoll;
		final double enteredAt = clock.now();

		private final CountDownLatch admission = new CountDownLatch(1);
		private final AtomicBoolean needsConnection = new AtomicBoolean(true);
		private volatile boolean wasQueued;
		private volatile boolean hasConnected;
		private volatile double admittedAt = Double.POSITIVE_INFINITY;

		private Ticket(Lane lane, boolean isLongPoll) {
			this.lane = lane;
			this.isLongPoll = isLongPoll;
		}

		private void admit() {
			if (!isLongPoll) quick.incrementAndGet();
			spare.updateAndGet(count -> Math.max(count - 1, 0));
			admittedAt = wasQueued ? clock.now() : enteredAt;
			admission.countDown();
		}

		boolean wasQueued() {
			return wasQueued;
		}

		boolean isAdmitted() {
			return admission.getCount() == 0;
		}

		boolean needsConnection() {
			return needsConnection.get();
		}

		/** Unlike {@link #needsConnection}, this does not change when the ticket is closed. */
		boolean hasConnected() {
			return hasConnected;
		}

		double admittedAt() {
			return admittedAt;
		}

		/** Blocks until the ticket is admitted, but for at most this long. */
		void awaitAdmission(double timeout) throws InterruptedException {
			clock.await(admission, timeout);
		}

		/**
		 * Returns the part of its wait that progress has followed. If it entered at 0 s and the last
		 * response came at 4 s, that is 4 s, however long it has waited since.
		 */
		double queueDelay() {
			return Math.max(Math.min(admittedAt, lastProgress) - enteredAt, 0);
		}

		/** Records that the request has a connection, whether new or reused. */
		void recordConnection() {
			if (!needsConnection.getAndSet(false)) return;
			hasConnected = true;

			// A TLS proxy completes handshakes for a hung server too. So they are progress only if no
			// response can be expected yet: for a long poll, and at the start of a burst.
			if (isLongPoll || !wasQueued) lastProgress = clock.now();
			connecting.decrementAndGet();
			admitWithinBound();
		}

		/** @param isReusable whether the response has left its connection to the next request */
		void recordResponse(int status, boolean isReusable) {
			// A node without a leader and a proxy without a node respond too, but serve nobody.
			if (status < 500) lastProgress = clock.now();
			if (!isReusable) return;

			spare.incrementAndGet();
			admitBeyondBound(1);
		}

		/** Records a network error other than a timeout. */
		void recordFailure() {
			boolean mayBeDown = needsConnection.get() && lastProgress < admittedAt;
			if (mayBeDown) admitBeyondBound(ADMITTED_PER_FAILURE);
		}

		@Override
		public void close() {
			// If it is no longer in its lane, another thread is admitting it, and it counts as admitted.
			if (!isAdmitted() && waiting.get(lane).remove(this)) return;

			if (needsConnection.getAndSet(false)) connecting.decrementAndGet();
			if (!isLongPoll) quick.decrementAndGet();
			admitWithinBound();
		}
	}
}
