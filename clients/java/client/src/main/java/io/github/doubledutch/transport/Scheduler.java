package io.github.doubledutch.transport;

/** Runs work later. Safe for concurrent use. */
public interface Scheduler {
	/** Schedules work that does not block, and returns an action that cancels it. */
	Runnable after(double seconds, Runnable work);
}
