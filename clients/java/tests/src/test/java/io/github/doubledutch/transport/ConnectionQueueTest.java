package io.github.doubledutch.transport;

import static io.github.doubledutch.transport.ConnectionQueue.ADMITTED_PER_FAILURE;
import static io.github.doubledutch.transport.ConnectionQueue.MAX_HANDSHAKES;
import static io.github.doubledutch.transport.ConnectionQueue.QUEUE_THRESHOLD;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.github.doubledutch.transport.ConnectionQueue.Ticket;
import java.util.ArrayList;
import java.util.List;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

/** Which request is admitted when, on one processor. Background tasks run only if a test runs them. */
class ConnectionQueueTest {
	private double now;
	private final Clock clock = new Clock() {
		@Override
		public double now() {
			return now;
		}

		@Override
		public void sleep(double seconds) {
			now += seconds;
		}
	};
	private final List<Runnable> tasks = new ArrayList<>();
	private final ConnectionQueue queue = new ConnectionQueue(clock, tasks::add, 1);

	private List<Ticket> quick(int count) {
		return Stream.generate(() -> queue.enter(Lane.OTHER, false)).limit(count).toList();
	}

	private List<Ticket> polls(int count) {
		return Stream.generate(() -> queue.enter(Lane.NEW_WAITER, true)).limit(count).toList();
	}

	private static long admitted(List<Ticket> tickets) {
		return tickets.stream().filter(Ticket::isAdmitted).count();
	}

	private static void respond(Ticket ticket, int status) {
		ticket.recordConnection();
		ticket.recordResponse(status, true);
		ticket.close();
	}

	private static void refuse(Ticket ticket) {
		ticket.recordFailure();
		ticket.close();
	}

	@Test
	void nothingWaitsBelowTheThreshold() {
		assertEquals(QUEUE_THRESHOLD, admitted(quick(QUEUE_THRESHOLD)));
		assertTrue(queue.enter(Lane.IMMEDIATE, false).isAdmitted());
		assertEquals(List.of(), tasks);
	}

	/** Finished handshakes start no further ones, and each returned connection serves the next ticket. */
	@Test
	void quickRequestsShareAFewConnections() {
		List<Ticket> burst = quick(100);
		burst.subList(0, QUEUE_THRESHOLD).forEach(Ticket::recordConnection);
		for (int done = 0; done < 50; done++) {
			assertEquals(QUEUE_THRESHOLD + done, admitted(burst));
			respond(burst.get(done), 200);
		}
	}

	@Test
	void newRequestDoesNotOvertakeTheQueue() {
		quick(100).subList(0, QUEUE_THRESHOLD).forEach(Ticket::recordConnection);
		assertEquals(0, admitted(quick(1)));
	}

	@Test
	void responseThatClosesItsConnectionAdmitsNobody() {
		List<Ticket> burst = quick(100);
		burst.get(0).recordConnection();
		burst.get(0).recordResponse(200, false);
		assertEquals(QUEUE_THRESHOLD, admitted(burst));
	}

	@Test
	void waitersGetTheirConnectionsAFewAtATime() {
		List<Ticket> waiters = polls(100);
		waiters.subList(0, 50).forEach(Ticket::recordConnection);
		assertEquals(50 + MAX_HANDSHAKES, admitted(waiters));
	}

	@Test
	void connectionsOfWaitersDoNotCount() {
		polls(100).forEach(Ticket::recordConnection);
		assertEquals(QUEUE_THRESHOLD, admitted(quick(100)));
	}

	@Test
	void renewalsAndReleasesGoFirstAndTheOthersTakeTurns() {
		Ticket previous = quick(QUEUE_THRESHOLD).get(0);
		List<Ticket> tickets = Stream.of(Lane.NEW_WAITER, Lane.NEW_WAITER, Lane.ESTABLISHED, Lane.OTHER, Lane.RELEASE, Lane.RENEWAL)
				.map(lane -> queue.enter(lane, false)).toList();
		for (int next : new int[] {5, 4, 0, 3, 2, 1}) {
			assertFalse(tickets.get(next).isAdmitted());
			respond(previous, 200);
			previous = tickets.get(next);
			assertTrue(previous.isAdmitted());
		}
	}

	@Test
	void spareConnectionsAreUsedButNotTrusted() {
		List<Ticket> waiters = polls(100);
		waiters.forEach(Ticket::recordConnection);
		waiters.forEach(waiter -> respond(waiter, 200));

		List<Ticket> burst = quick(100);
		assertEquals(QUEUE_THRESHOLD, admitted(burst));
		burst.subList(0, 50).forEach(Ticket::recordConnection);
		assertEquals(50 + MAX_HANDSHAKES, admitted(burst));
	}

	@Test
	void abandonedRequestsLeaveNoTrace() {
		List<Ticket> burst = quick(100);
		for (int i = 99; i >= 0; i--) burst.get(i).close();

		assertEquals(QUEUE_THRESHOLD, admitted(burst));
		assertEquals(QUEUE_THRESHOLD, admitted(quick(100)));
	}

	@Test
	void onlyAnIdleProcessorLiftsTheBound() throws Exception {
		List<Ticket> burst = quick(20);
		checkWhileTheProcessorIsBusy();
		assertEquals(QUEUE_THRESHOLD, admitted(burst));

		queue.admitForIdleProcessors();
		assertEquals(QUEUE_THRESHOLD + 1, admitted(burst));
	}

	private void checkWhileTheProcessorIsBusy() throws Exception {
		queue.busy.run(() -> {
			queue.admitForIdleProcessors();
			return null;
		});
	}

	@Test
	void hungHandshakesDoNotBlockTheQueue() {
		List<Ticket> burst = quick(20);
		assertEquals(1, tasks.size());

		tasks.get(0).run(); // the watcher, which ends when the queue is empty

		assertEquals(20, admitted(burst));
	}

	@Test
	void boundGrowsWhileAProcessorIsIdleAndShrinksWhileNoneIs() throws Exception {
		List<Ticket> waiters = polls(100);
		for (int i = 0; i < 10; i++) queue.admitForIdleProcessors();
		waiters.subList(0, 20).forEach(Ticket::recordConnection);
		assertEquals(20 + MAX_HANDSHAKES + 10, admitted(waiters));

		for (int i = 0; i < 10; i++) checkWhileTheProcessorIsBusy();
		waiters.subList(20, 50).forEach(Ticket::recordConnection);
		assertEquals(50 + MAX_HANDSHAKES, admitted(waiters));
	}

	@Test
	void nextBurstGetsANewWatcherAndTheOriginalBound() {
		List<Ticket> earlier = polls(QUEUE_THRESHOLD + 1);
		tasks.get(0).run();
		earlier.forEach(Ticket::close);

		List<Ticket> waiters = polls(100);
		waiters.subList(0, 50).forEach(Ticket::recordConnection);

		assertEquals(2, tasks.size());
		assertEquals(50 + MAX_HANDSHAKES, admitted(waiters));
	}

	@Test
	void refusalsEmptyTheQueueInAFewRoundTrips() {
		List<Ticket> burst = quick(1000);
		int refused = 0;
		for (int roundTrips = 0; roundTrips < 6; roundTrips++) {
			for (long end = admitted(burst); refused < end; refused++) refuse(burst.get(refused));
		}
		assertEquals(1000, admitted(burst));
	}

	/** Behind a load balancer with one dead node, the refusals arrive before any handshake ends. */
	@Test
	void refusalsOfSomeConnectionsKeepTheBound() {
		List<Ticket> burst = quick(1000);
		for (int i = 0; burst.get(i).isAdmitted(); i += 3) refuse(burst.get(i));
		assertEquals(24, admitted(burst));
	}

	@Test
	void failureAdmitsNobodyIfTheServerHasMadeProgressSince() {
		List<Ticket> burst = quick(100);
		burst.get(0).recordFailure();
		burst.get(1).recordConnection();
		burst.get(2).recordFailure();
		assertEquals(QUEUE_THRESHOLD + ADMITTED_PER_FAILURE, admitted(burst));
	}

	@Test
	void failureOfAConnectedRequestAdmitsNobody() {
		List<Ticket> burst = quick(100);
		queue.admitForIdleProcessors();
		Ticket connected = burst.get(QUEUE_THRESHOLD);
		connected.recordConnection();

		connected.recordFailure();

		assertEquals(QUEUE_THRESHOLD + 1, admitted(burst));
	}

	@Test
	void firstHandshakesOfABurstAreProgress() {
		List<Ticket> burst = quick(100);
		now = 1;
		burst.get(0).recordConnection();
		assertEquals(1, burst.get(99).queueDelay());
	}

	@Test
	void onlyAServedRequestIsProgress() {
		List<Ticket> burst = quick(100);
		Ticket last = burst.get(99);
		burst.subList(0, QUEUE_THRESHOLD).forEach(Ticket::recordConnection);

		now = 1;
		burst.get(0).close(); // as after a timeout
		respond(burst.get(1), 503);
		assertTrue(burst.get(QUEUE_THRESHOLD).isAdmitted());
		burst.get(QUEUE_THRESHOLD).recordConnection(); // as with a TLS proxy in front of a hung server
		assertEquals(0, last.queueDelay());

		now = 2;
		respond(burst.get(2), 409);
		now = 3;
		assertEquals(2, last.queueDelay());
		assertEquals(0, burst.get(3).queueDelay(), "it has not queued");
	}

	@Test
	void handshakeOfAWaiterIsProgress() {
		List<Ticket> waiters = polls(100);
		waiters.subList(0, QUEUE_THRESHOLD).forEach(Ticket::recordConnection);

		now = 1;
		waiters.get(QUEUE_THRESHOLD).recordConnection();

		assertEquals(1, waiters.get(99).queueDelay());
	}

	@Test
	void requestWhoseHandshakeHangsTimesOutAlthoughOthersGetResponses() throws InterruptedException {
		List<Ticket> first = quick(QUEUE_THRESHOLD);
		QueueWait queueWait = startWait(3);
		Ticket ticket = queue.enter(Lane.OTHER, false);
		now = 1;
		respond(first.get(0), 200);
		assertTrue(queueWait.awaitAdmission(ticket));

		now = 4;
		respond(first.get(1), 200);

		assertEquals(0, queueWait.remaining());
	}

	/** A virtual thread runs only when a carrier is free. */
	@Test
	void callerThatWakesLateKeepsItsTimeout() throws InterruptedException {
		Ticket first = quick(QUEUE_THRESHOLD).get(0);
		QueueWait queueWait = startWait(1);
		Ticket ticket = queue.enter(Lane.OTHER, false);
		respond(first, 200);

		now = 5;

		assertTrue(queueWait.awaitAdmission(ticket));
		assertEquals(1, queueWait.remaining());
		assertEquals(5, queueWait.unsentFor());
	}

	@Test
	void requestThatIsAdmittedAfterItsTimeoutIsNotSent() throws InterruptedException {
		List<Ticket> first = quick(QUEUE_THRESHOLD);
		QueueWait queueWait = startWait(1);
		Ticket ticket = queue.enter(Lane.OTHER, false);

		now = 2;
		first.forEach(Ticket::close);

		assertTrue(ticket.isAdmitted());
		assertFalse(queueWait.awaitAdmission(ticket));
		assertTrue(queueWait.isUnsent());
	}

	/** The server may have granted the first copy, so a lease must not count from the second. */
	@Test
	void responseCountsFromTheSecondCopy() throws InterruptedException {
		QueueWait queueWait = startWait(3);
		try (Ticket firstCopy = queue.enter(Lane.OTHER, false)) {
			assertTrue(queueWait.awaitAdmission(firstCopy));
		}
		Ticket other = quick(QUEUE_THRESHOLD).get(0);
		Ticket secondCopy = queue.enter(Lane.OTHER, false);

		now = 2;
		respond(other, 200);

		assertTrue(queueWait.awaitAdmission(secondCopy));
		assertEquals(2, queueWait.unsentFor());
		assertEquals(2, queueWait.queueDelay());
	}

	@Test
	void queuedLongPollGetsItsWholeTimeoutOnceItIsConnected() throws InterruptedException {
		Ticket first = quick(QUEUE_THRESHOLD).get(0);
		QueueWait queueWait = QueueWait.within(15);
		queueWait.start(clock, 0, 8, 3);
		Ticket ticket = queue.enter(Lane.NEW_WAITER, true);
		respond(first, 200);
		assertTrue(queueWait.awaitAdmission(ticket));
		assertEquals(3, queueWait.remaining());
		assertFalse(queueWait.hasConnected());

		ticket.recordConnection();

		assertEquals(8, queueWait.remaining());
		assertTrue(queueWait.hasConnected());
		assertFalse(queueWait.isUnsent());
	}

	@Test
	void setUpTimeCountsAsQueueDelay() throws InterruptedException {
		QueueWait queueWait = QueueWait.within(15);
		queueWait.start(clock, 2, 3, 3);
		assertTrue(queueWait.awaitAdmission(queue.enter(Lane.OTHER, false)));

		assertEquals(2, queueWait.queueDelay());
		assertEquals(3, queueWait.remaining());
	}

	@Test
	void copyAfterA401GetsItsOwnTimeoutButNoNewQueueDeadline() throws InterruptedException {
		Ticket first = quick(QUEUE_THRESHOLD).get(0);
		QueueWait queueWait = startWait(3);
		Ticket firstCopy = queue.enter(Lane.OTHER, false);
		now = 14;
		respond(first, 200);
		assertTrue(queueWait.awaitAdmission(firstCopy));
		respond(firstCopy, 401);
		quick(1); // takes the connection that the 401 has returned

		queueWait.start(clock, 0, 2, 2);
		assertEquals(2, queueWait.remaining());

		now = 15;
		assertFalse(queueWait.awaitAdmission(queue.enter(Lane.OTHER, false)));
		assertEquals(15, now);
	}

	@Test
	void queueThatNeverMovedIsNotBlamedAtItsDeadline() throws InterruptedException {
		quick(QUEUE_THRESHOLD);
		QueueWait queueWait = startWait(20);
		Ticket ticket = queue.enter(Lane.OTHER, false);

		now = 15;

		assertFalse(queueWait.awaitAdmission(ticket));
		assertFalse(queueWait.hasExpired());
	}

	private QueueWait startWait(double timeout) {
		QueueWait queueWait = QueueWait.within(15);
		queueWait.start(clock, 0, timeout, timeout);
		return queueWait;
	}
}
