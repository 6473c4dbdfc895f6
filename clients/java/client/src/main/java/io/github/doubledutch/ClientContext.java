package io.github.doubledutch;

import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;

/**
 * What everything that a client hands out has in common.
 *
 * @param held what was not released yet
 */
record ClientContext(Settings settings, ApiClient api, ClusterIdCheck clusterIdCheck, Set<Kept> held) {
	ClientContext(Settings settings, ApiClient api) {
		this(settings, api, new ClusterIdCheck(api), ConcurrentHashMap.newKeySet());
	}

	/** Does something for the user, whose interrupt ends it. */
	static <T> T interruptibly(Callable<T> work) {
		try {
			return work.call();
		} catch (InterruptedException e) {
			Thread.currentThread().interrupt();
			throw new InterruptedCallException(e);
		} catch (RuntimeException e) {
			throw e;
		} catch (Exception e) {
			throw new AssertionError(e); // nothing here throws others
		}
	}
}
