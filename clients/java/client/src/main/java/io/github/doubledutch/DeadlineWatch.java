package io.github.doubledutch;

/**
 * Reports the expiry of one lease on time. The report has a timer task of its own, so that a failure
 * cannot keep the keeper from renewing the other leases. Safe for concurrent use. Times are in seconds.
 */
final class DeadlineWatch {
	/** How long before its deadline a lease gets that task. It spans a step of the keeper. */
	private static final double WATCH_AHEAD = 2 * Keeper.CHECK_INTERVAL;
	private static final double NEVER = Double.POSITIVE_INFINITY;

	private final ClientContext context;
	private final Validity validity;
	private final Renewer renewer;
	/** When {@link #check} is scheduled to run, by {@link System#nanoTime}, like the timer. */
	private volatile double checksAt = NEVER;

	DeadlineWatch(ClientContext context, Validity validity, Renewer renewer) {
		this.context = context;
		this.validity = validity;
		this.renewer = renewer;
	}

	/** Schedules a check if the deadline is near. It does not block. */
	void watch(double now) {
		double delay = Math.max(validity.end() - now, Keeper.MIN_DELAY);
		if (renewer.isStopped() || delay > WATCH_AHEAD) return;

		// A suspend pauses the timer, so a check that was scheduled before it comes too late.
		double at = System.nanoTime() / 1e9 + delay;
		if (checksAt <= at + Keeper.MIN_DELAY) return;

		checksAt = at;
		try {
			context.keeper().timer.after(delay, this::check);
		} catch (VirtualMachineError e) {
			checksAt = NEVER; // the next step tries again
			throw e;
		}
	}

	private void check() {
		checksAt = NEVER;
		if (renewer.isStopped()) return;

		LeaseLostException reason = validity.lost();
		if (reason != null) renewer.lose(reason);
		else watch(context.clock().now());
	}
}
