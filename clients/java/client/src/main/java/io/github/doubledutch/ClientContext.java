package io.github.doubledutch;

import io.github.doubledutch.transport.Clock;

/** The state that a client shares with the requests, leases and sessions that it creates. */
record ClientContext(Settings settings, ApiClient api, ClusterIdCheck clusterIdCheck,
		Keeper keeper, OpenLeases leases, OpenJobs jobs, Clock clock) {
	interface Blocking<T> {
		T call() throws InterruptedException;
	}

	/**
	 * Runs a blocking call for the application, and turns an interrupt into an unchecked exception.
	 */
	static <T> T interruptibly(Blocking<T> work) {
		try {
			return work.call();
		} catch (InterruptedException e) {
			Thread.currentThread().interrupt();
			throw new InterruptedCallException(e);
		}
	}
}
