package io.github.doubledutch;

import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Semaphore;

/**
 * The lock keys of a session that the application has given up, until the server confirms that they
 * hold nothing. Their locks would never expire, because the session's renewals keep them alive, so
 * the session retries their releases after each renewal. Safe for concurrent use.
 */
final class UnreleasedKeys {
	/** For how many seconds one release is retried after a renewal. */
	private static final double RETRY_TIMEOUT = 5;

	/** A release in progress. */
	interface Release {
		/** The release of a lease that has its own TTL, and so needs no later retry. */
		Release UNTRACKED = isConfirmed -> {};

		/** @param isConfirmed whether the server said that the key is released or holds nothing */
		void finish(boolean isConfirmed);
	}

	private final ApiClient api;
	/** The semaphore of a key has a permit while no release of that key is in progress. */
	private final Map<String, Semaphore> keys = new ConcurrentHashMap<>();
	private final Semaphore retrying = new Semaphore(1);

	UnreleasedKeys(ApiClient api) {
		this.api = api;
	}

	/** Records that the caller is about to release the key. The caller must finish the result. */
	Release add(String key) {
		Semaphore idle = new Semaphore(0);
		keys.put(key, idle);
		return isConfirmed -> {
			if (isConfirmed) keys.remove(key, idle);
			idle.release();
		};
	}

	/**
	 * Stops releasing a key with which the application acquires again. The server would return the
	 * old grant, and a later release would free it under its new holder. For the same reason, this
	 * waits for a release that is in progress. If it is interrupted, the release stays pending, so that
	 * the next acquire waits too.
	 */
	void withdraw(String key) throws InterruptedException {
		Semaphore idle = keys.get(key);
		if (idle == null) return;
		idle.acquire();
		keys.remove(key, idle);
		idle.release();
	}

	/** Sends the failed releases again, one at a time and in the background. */
	void retry() {
		if (keys.isEmpty()) return;
		Background.tryRun(() -> {
			if (!retrying.tryAcquire()) return;
			try {
				for (Map.Entry<String, Semaphore> entry : keys.entrySet()) retry(entry.getKey(), entry.getValue());
			} catch (UnavailableException | InterruptedException e) {
				ApiClient.LOG.log(System.Logger.Level.DEBUG, "failed to release a lock of the session; will retry after the next renewal", e);
			} finally {
				retrying.release();
			}
		});
	}

	private void retry(String key, Semaphore idle) throws InterruptedException {
		if (!idle.tryAcquire()) return;
		try {
			if (keys.get(key) != idle) return;
			Problem problem = api.call(Routes.release(key), new RetryPolicy(RETRY_TIMEOUT, api.settings.tryTimeout())).problem();
			if (problem == null || problem.meansLost()) keys.remove(key, idle);
		} finally {
			idle.release();
		}
	}
}
