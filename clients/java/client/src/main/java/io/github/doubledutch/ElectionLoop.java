package io.github.doubledutch;

/**
 * The loop of a {@link Job} that leads, by the rules in docs/contribute/client-rules.md. It campaigns,
 * serves a {@link LeaderTerm}, and pauses.
 *
 * <p>Each campaign begins with a try, which shows an outage or a rejection at once. If another client
 * leads, the job then queues, and keeps its position through any outage.
 */
final class ElectionLoop implements Job.Loop {
	private final Job job;
	private final ClientContext context;
	private final LockRequest.Prepared tryNow;
	private final LockRequest.Prepared queue;
	private final Work.AsLeader<?> work;

	/** Whether the last try has found another leader. */
	private boolean shouldQueue;
	/** A lease whose term has not begun yet, or null. */
	private Lease granted;
	/** The latest term, or null. */
	private volatile LeaderTerm term;

	ElectionLoop(Job job, LockRequest.Prepared tryNow, LockRequest.Prepared queue, Work.AsLeader<?> work) {
		this.job = job;
		this.tryNow = tryNow;
		this.queue = queue;
		this.work = work;
		context = queue.context();

		// A standby may get no other response for months, and its campaign never gives up.
		queue.options().onQueued = this::recordQueued;
		queue.options().onLongFailure = this::recordLongFailure;
	}

	private void recordQueued() {
		// Behind its own lease, the job cannot tell yet whether another replica will lead.
		if (term == null || !term.isExpiring()) job.status.recordTakeover();
		context.jobs().outage.end();
		job.reportRecovery();
	}

	private void recordLongFailure(DoubleDutchException error) {
		if (error instanceof UnavailableException outage) job.reportOutage(outage);
		else job.reportProblem(error);
	}

	@Override
	public void begin() throws InterruptedException {
		tryToLead();
	}

	@Override
	public void step() throws InterruptedException {
		if (granted != null) {
			serveTerm();
		} else if (shouldQueue) {
			shouldQueue = false;
			granted = queue.acquire();
			context.jobs().outage.end();
		} else {
			job.awaitPause();
			tryToLead();
		}
	}

	private void tryToLead() throws InterruptedException {
		try {
			granted = tryNow.tryAcquire().orElse(null);
		} catch (UnavailableException e) {
			job.backOff();
			job.reportOutage(e);
			return;
		} catch (RefusedException e) {
			context.jobs().outage.end();
			throw e;
		}

		shouldQueue = granted == null;
		context.jobs().outage.end();
	}

	private void serveTerm() {
		job.reportRecovery();
		LeaderTerm next = new LeaderTerm(job, granted, Background.SCHEDULER);
		term = next; // before the attempt, so that a stop either prevents the term or finds it

		job.attemptUnlessStopped(() -> {
			granted = null;
			try {
				next.serve(work);
			} finally {
				job.backOff();
			}
		});
	}

	@Override
	public void onStop() {
		LeaderTerm current = term;
		if (current != null) current.signalStop();
	}

	/** Releases a grant that has raced with the stop. */
	@Override
	public void end() {
		if (granted != null) new LeaderTerm(job, granted, Background.SCHEDULER).resign();
	}
}
