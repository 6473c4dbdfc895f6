package io.github.doubledutch;

import io.github.doubledutch.transport.Scheduler;
import java.io.InterruptedIOException;
import java.nio.channels.ClosedByInterruptException;
import java.util.Objects;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.stream.Stream;

/**
 * One term of a leader: a call of its work, and the resignation after it. Only the job's thread uses
 * it, except for {@link #signalStop}.
 */
final class LeaderTerm {
	/** How many seconds the work may take to stop before that is logged. */
	private static final int SLOW_STOP = 10;
	/** How many causes of an exception are searched. They can form a cycle. */
	private static final int MAX_CAUSES = 20;

	private final Job job;
	private final Lease lease;
	private final Scheduler timer;
	private final CountDownLatch stop = new CountDownLatch(1);
	private volatile boolean isToldToStop;
	private volatile boolean isWorking;
	private volatile boolean isLeftToExpire;
	private final AtomicBoolean isWarningScheduled = new AtomicBoolean();
	private volatile Runnable cancelWarning;

	LeaderTerm(Job job, Lease lease, Scheduler timer) {
		this.job = job;
		this.lease = lease;
		this.timer = timer;
	}

	/** Gives the stop signal. It does not block, and further calls do nothing. */
	void signalStop() {
		isToldToStop = true;
		stop.countDown();
		watchForSlowStop();
	}

	/** Runs at the stop signal and at the start of the work, because either can come first. */
	private void watchForSlowStop() {
		if (isToldToStop && isWorking && !isWarningScheduled.getAndSet(true)) {
			cancelWarning = timer.after(SLOW_STOP, this::warnOfSlowStop);
		}
	}

	private void warnOfSlowStop() {
		if (!isWorking) return;

		Background.tryRun(() -> ApiClient.LOG.log(System.Logger.Level.WARNING,
				"the leader of " + job + " was told to stop " + SLOW_STOP + " s ago, but has not returned"));
	}

	/** Calls the work, logs how it has ended, and resigns. */
	void serve(Work.AsLeader<?> work) {
		boolean mayResign = false; // if the heap is too full to find out
		Throwable failure = null;
		job.status.beginWork(lease);
		try {
			Throwable error = call(work);
			failure = error;
			// An interrupt ends a wait such as Future.get, but not the work behind it. So the lease is left
			// to expire, unless it is lost anyway.
			boolean wasInterrupted = Thread.interrupted() || isInterrupt(error);
			mayResign = !job.isAborted() && !(wasInterrupted && lease.isHeld());
			failure = failureOf(error);
			if (failure != null) log(error);
			else failure = lease.renewer.lossByExpiry(); // the lease logs that itself
		} finally {
			job.status.endWork(failure);
			isLeftToExpire = !mayResign;

			// Either gives the stop signal first, for whatever the work has left running.
			if (mayResign) resign();
			else lease.markReleased();
		}
	}

	/** Returns what the work has thrown, or null. */
	private Throwable call(Work.AsLeader<?> work) {
		lease.renewer.onStop(this::signalStop);
		LossGuard guard = LossGuard.enter(lease, this::signalStop);
		isWorking = true;
		try {
			watchForSlowStop();
			work.run(lease, stop);
			return null;
		} catch (Throwable e) {
			return e;
		} finally {
			isWorking = false;
			guard.leave();
			if (cancelWarning != null) cancelWarning.run();
		}
	}

	/** Returns the failure of work that has thrown {@code error} or else returned. It is null for a normal end. */
	private Throwable failureOf(Throwable error) {
		// The work may have seen the end of its lease before the stop signal.
		boolean hasStopped = isToldToStop || !lease.isHeld();
		boolean onlyRepeatsStop = error == null || isInterrupt(error)
				|| causesOf(error).anyMatch(LeaseLostException.class::isInstance);
		if (hasStopped && onlyRepeatsStop) return null;
		if (error != null) return error;

		return lease.renewer.asks.wasAsked() ? null : new IllegalStateException(earlyReturn());
	}

	private String earlyReturn() {
		return "the leader of " + job + " has returned before it was told to stop";
	}

	private void log(Throwable error) {
		if (error == null) {
			ApiClient.LOG.log(System.Logger.Level.WARNING, earlyReturn() + "; resigning");
		} else {
			ApiClient.LOG.log(System.Logger.Level.ERROR, "the leader of " + job + " has failed: " + error, error);
		}
	}

	private static boolean isInterrupt(Throwable error) {
		return causesOf(error).anyMatch(cause -> cause instanceof InterruptedException
				|| cause instanceof ClosedByInterruptException
				|| cause.getClass() == InterruptedIOException.class); // its subclasses are timeouts
	}

	private static Stream<Throwable> causesOf(Throwable error) {
		return Stream.iterate(error, Objects::nonNull, Throwable::getCause).limit(MAX_CAUSES);
	}

	/** Returns whether the term's lease was left to expire, and has not done so yet. */
	boolean isExpiring() {
		return isLeftToExpire && lease.remainingOnServer() > 0;
	}

	/** Releases the lease even if it is lost, which completes a force-release. A loss is logged once. */
	void resign() {
		LeaseLostException loss = null;
		try {
			loss = lease.lossReason();
			if (loss != null) lease.renewer.lose(loss); // the timer may not have got to it
			lease.close();
		} catch (LeaseLostException e) {
			if (loss == null) ApiClient.LOG.log(System.Logger.Level.WARNING, e.getMessage());
		} finally {
			lease.markReleased(); // after a full heap, the job would otherwise queue behind its own lease
		}
	}
}
