package io.github.doubledutch;

import io.github.doubledutch.wire.SystemClock;
import io.github.doubledutch.wire.JsonObject;
import io.github.doubledutch.wire.Request;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Future;
import java.util.concurrent.ThreadLocalRandom;
import java.util.function.Consumer;

/** Renews something that expires, and tells when it is lost. */
final class Renewer implements ShutdownHook.Resource {
	private static final double RENEW_AFTER = 1 / 3d;
	/** Renewals come up to so much earlier, so that clients do not march in step. */
	private static final double JITTER = 0.15;
	/** Timers stand still while the machine is suspended, and leases do not. So the clock is looked at so often. */
	private static final double CHECK_INTERVAL = 1;
	/** The first renewal comes after so many seconds at the latest: a server that is not sure that its answer arrived takes a grant back after 15. */
	private static final double MAX_FIRST_RENEWAL_DELAY = 10;

	private final ApiClient api;
	private final Validity validity;
	private final String path;
	private final Map<String, ?> body;
	private final Runnable onRenewed;
	/** It is being handed over: if a renewal finds it gone, that is no loss. */
	volatile boolean handingOver;

	// Guarded by this.
	private final List<Consumer<LeaseLostException>> listeners = new ArrayList<>();
	private LeaseLostException lost; // once it was noticed
	private Consumer<Ask> askListener;
	private Ask asked;
	private Future<?> timer;
	private double due = Double.POSITIVE_INFINITY;
	private boolean renewing;
	private boolean stopped;

	/**
	 * @param path where it is renewed
	 * @param body what is sent there
	 * @param onRenewed is called after each renewal
	 */
	Renewer(ApiClient api, Validity validity, String path, Map<String, ?> body, Runnable onRenewed) {
		this.api = api;
		this.validity = validity;
		this.path = path;
		this.body = body;
		this.onRenewed = onRenewed;
	}

	/** Begins to look at the clock, and to renew if that is wanted. */
	synchronized void start(boolean renews) {
		if (renews) {
			scheduleRenewal();
			due = Math.min(due, SystemClock.now() + MAX_FIRST_RENEWAL_DELAY);
		}
		timer = Background.after(0, this::tick);
	}

	/** Ends it all. A renewal that is on its way can do no harm. */
	synchronized void stop() {
		stopped = true;
		if (timer != null) timer.cancel(false);
	}

	/** Has somebody told when it is lost, or now if it is. */
	synchronized void onLost(Consumer<LeaseLostException> listener) {
		if (!stopped) listeners.add(listener);
		else if (lost != null) notifyListener(listener, lost);
	}

	/** Has somebody told what others ask of the holder, each request once. */
	synchronized void onAsked(Consumer<Ask> listener) {
		askListener = listener;
		if (asked != null) notifyListener(listener, asked);
	}

	/** Ends the belief in it, and tells those who want to know. */
	void lose(LeaseLostException reason) {
		validity.lose(reason);
		synchronized (this) {
			if (stopped) return;
			stop();
			lost = reason;
			listeners.forEach(listener -> notifyListener(listener, reason));
		}
		ShutdownHook.unregister(this);
		ApiClient.LOG.log(System.Logger.Level.WARNING, reason.getMessage());
	}

	/** Calls what a user gave to be called. Nobody else could catch what it throws. */
	static <T> void notifyListener(Consumer<T> listener, T value) {
		Background.run(() -> {
			try {
				listener.accept(value);
			} catch (RuntimeException e) {
				ApiClient.LOG.log(System.Logger.Level.WARNING, "a listener has thrown an exception", e);
			}
		});
	}

	private synchronized void scheduleRenewal() {
		due = validity.after(RENEW_AFTER * (1 - JITTER * ThreadLocalRandom.current().nextDouble()));
	}

	private void tick() {
		LeaseLostException reason = validity.lost();
		if (reason != null) {
			lose(reason);
			return;
		}
		synchronized (this) {
			if (stopped) return;
			double now = SystemClock.now();
			if (now >= due && !renewing) {
				renewing = true;
				Background.run(this::renew);
			}
			double next = Math.min(validity.remaining(), renewing ? CHECK_INTERVAL : due - now);
			timer = Background.after(Math.max(Math.min(next, CHECK_INTERVAL), 0.001), this::tick);
		}
	}

	private void renew() {
		boolean succeeded = false;
		try {
			succeeded = renewNow(body);
			if (succeeded) onRenewed.run();
		} catch (RuntimeException e) {
			validity.recordError(String.valueOf(e.getMessage()));
		} catch (InterruptedException e) {
			validity.recordError("the thread that renews was interrupted");
		}
		synchronized (this) {
			renewing = false;
			if (succeeded) scheduleRenewal();
			else due = SystemClock.now() + Math.min(0.5, validity.remaining() / 4 + 0.01);
		}
	}

	/**
	 * Renews now, or sends more with the renewal. Returns whether it is still held.
	 *
	 * @throws RefusedException if the server refuses for another reason, such as a wrong API key
	 */
	boolean renewNow(Map<String, ?> fields) throws InterruptedException {
		double left = validity.remaining();
		if (left <= 0) return false;
		RetryPolicy policy = new RetryPolicy(left, Math.min(api.settings.tryTimeout(), left / 3), Math.min(2, left / 10), 0, null);
		Response response = api.call(Request.post(path, fields), policy);
		if (response.problem() != null) {
			if (!response.problem().meansLost() || handingOver) throw RefusedException.of(response.problem());
			lose(validity.lostBy(response.problem()));
			return false;
		}
		validity.extend(response.sent(), Acquisition.expiresIn(response.body()));
		updateAsk(response.body().object("asked"));
		return validity.lost() == null;
	}

	/** Notes what others ask of the holder at present, if anything. */
	synchronized void updateAsk(JsonObject fields) {
		Ask ask = fields.all().isEmpty() ? null : Ask.of(fields);
		boolean isNew = ask != null && (asked == null || !ask.since().equals(asked.since()));
		asked = ask;
		if (isNew && askListener != null) notifyListener(askListener, ask);
	}

	/** At the end of the program, threads may work under the lock to the very last. So it is not released, but gets a lifetime of seconds. */
	@Override
	public void onShutdown() throws InterruptedException {
		Map<String, Object> shorter = new HashMap<>(body);
		shorter.put("ttl", body.get("ttl") instanceof Double ttl ? Math.min(ttl, ShutdownHook.SHUTDOWN_TTL) : ShutdownHook.SHUTDOWN_TTL);
		if (renewNow(shorter)) scheduleRenewal();
	}
}
