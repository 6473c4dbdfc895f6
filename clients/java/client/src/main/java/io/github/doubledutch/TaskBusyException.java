package io.github.doubledutch;

/** The wait ended while another client was running the task, or during the delay before a retry. */
public final class TaskBusyException extends DoubleDutchException {
	private static final long serialVersionUID = 1;

	TaskBusyException(String message) {
		super(message, null);
	}
}
