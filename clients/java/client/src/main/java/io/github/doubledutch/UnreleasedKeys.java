package io.github.doubledutch;

import io.github.doubledutch.transport.Clock;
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
	/** How many seconds late an acquire may arrive, from a paused node or by TCP retransmission. */
	private static final double LATE_ACQUIRE_WINDOW = 120;

	/** A release in progress. */
	interface Release {
		/** The release of a lease that has its own TTL, and so needs no later retry. */
		Release UNTRACKED = isConfirmed -> {};

		/** @param isConfirmed whether the server said that the key is released or holds nothing */
		void finish(boolean isConfirmed);
	}

	/**
	 * @param idle has a permit while no release of the key is in progress
	 * @param settled the clock time from which a key that holds nothing will not get a lock either
	 */
	private record Pending(Semaphore idle, double settled) {}

	private final ApiClient api;
	private final Clock clock;
	private final Map<String, Pending> keys = new ConcurrentHashMap<>();
	private final Semaphore retrying = new Semaphore(1);

	UnreleasedKeys(ApiClient api, Clock clock) {
		this.api = api;
		this.clock = clock;
	}

	/**
	 * Records that the caller is about to release the key. The caller must finish the result.
	 *
	 * @param mayArriveLate whether an acquire with the key may still reach a server
	 */
	Release add(String key, boolean mayArriveLate) {
		Pending pending =
				new Pending(new Semaphore(0), clock.now() + (mayArriveLate ? LATE_ACQUIRE_WINDOW : 0));
		keys.put(key, pending);

		return isConfirmed -> {
			if (isConfirmed) keys.remove(key, pending);
			pending.idle.release();
		};
	}

	/**
	 * Stops releasing a key with which the application acquires again. The server would return the
	 * old grant, and a later release would free it under its new holder. For the same reason, this
	 * waits for a release that is in progress. If it is interrupted, the release stays pending, so
	 * that the next acquire waits too.
	 */
	void withdraw(String key) throws InterruptedException {
		Pending pending = keys.get(key);
		if (pending == null) return;

		pending.idle.acquire();
		keys.remove(key, pending);
		pending.idle.release();
	}

	boolean isEmpty() {
		return keys.isEmpty();
	}

	/** Sends the failed releases again, one at a time and in the background. */
	void retry() {
		if (isEmpty()) return;

		Background.tryRun(() -> {
			if (!retrying.tryAcquire()) return;
			try {
				for (Map.Entry<String, Pending> entry : keys.entrySet()) {
					retry(entry.getKey(), entry.getValue());
				}
			} catch (UnavailableException | InterruptedException e) {
				ApiClient.LOG.log(System.Logger.Level.DEBUG,
						"failed to release a lock of the session; will retry after the next renewal", e);
			} finally {
				retrying.release();
			}
		});
	}

	private void retry(String key, Pending pending) throws InterruptedException {
		if (!pending.idle.tryAcquire()) return;

		try {
			if (keys.get(key) != pending) return;

			RetryPolicy policy = new RetryPolicy(RETRY_TIMEOUT, api.settings.tryTimeout());
			Problem problem = api.call(Routes.release(key), policy).problem();
			if (problem == null || (problem.isVerdictOnKey() && clock.now() >= pending.settled)) {
				keys.remove(key, pending);
			}
		} finally {
			pending.idle.release();
		}
	}
}
