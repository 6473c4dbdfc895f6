package io.github.doubledutch;

import io.github.doubledutch.transport.Request;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.locks.Lock;
import java.util.concurrent.locks.ReentrantLock;

/**
 * Sends the renewals of one lease that say more than the {@link Keeper} can: a progress report, the
 * start of a task, or a new TTL. They are calls, which take the lease's single route in the caller's
 * thread. Safe for concurrent use. Times are in seconds.
 */
final class SingleRenewals {
	private static final double MAX_PAUSE_AFTER_FAILURE = 0.5;

	private final ClientContext context;
	private final Validity validity;
	private final Renewer renewer;
	private final String path;

	private final Lock ttlChange = new ReentrantLock();
	/** The shortest TTL of any attempt that may still reach the server. Guarded by {@link #ttlChange}. */
	private double unansweredTtl = Double.POSITIVE_INFINITY;

	SingleRenewals(ClientContext context, Validity validity, Renewer renewer, String path) {
		this.context = context;
		this.validity = validity;
		this.renewer = renewer;
		this.path = path;
	}

	/**
	 * Renews with additional request fields, and returns whether the lease is still valid.
	 *
	 * @throws RefusedException if the server rejects the request for a reason other than a lost
	 *     lease, such as a wrong API key
	 */
	boolean renewNow(Map<String, ?> extraFields) throws InterruptedException {
		Response response = send(extraFields, context.settings().currentTrace(), policy(validity.remaining()));
		return response != null && record(response);
	}

	/**
	 * Starts the work of a reserved task claim, which uses an attempt. It retries for as long as the
	 * claim is valid, and background renewals may extend that.
	 *
	 * @throws LeaseLostException if the server says that the claim has ended
	 * @throws UnavailableException if the claim expires without a response
	 */
	void startReservedWork(Trace trace) throws InterruptedException {
		for (;;) {
			try {
				Response response = send(Map.of("start", true), trace, policy(validity.remaining()).withDoubling());
				if (response == null || !record(response)) throw validity.lost().copy();
				return;
			} catch (UnavailableException e) {
				context.clock().sleep(Math.min(MAX_PAUSE_AFTER_FAILURE, validity.remaining() / 4 + 0.01));
				if (validity.lost() != null && validity.lost().problem().isEmpty()) throw e;
			}
		}
	}

	/** Renews with a new TTL. Changes take turns, or nobody could tell which the server has applied last. */
	void changeTtl(double ttl) throws InterruptedException {
		ttlChange.lockInterruptibly();
		try {
			sendTtl(ttl);
		} finally {
			ttlChange.unlock();
		}
	}

	/**
	 * A shorter TTL takes effect here before the request is sent, because the server may apply it even if
	 * no response arrives. It may even do so after later changes.
	 *
	 * <p>For example, a frozen node has an attempt that sets 5 s. Its retry succeeds at another node, and so
	 * does a change to 60 s. The first node then wakes up, and the lease expires 5 s later. So from the
	 * unanswered attempt on, each renewal counts for at most 5 s.
	 */
	private void sendTtl(double ttl) throws InterruptedException {
		double earlierUnanswered = unansweredTtl;
		unansweredTtl = Math.min(unansweredTtl, ttl);

		double remaining = validity.remaining();
		validity.shortenTtl(ttl);
		renewer.reschedule();

		Response response = send(Map.of("ttl", ttl), context.settings().currentTrace(), policy(remaining));
		if (response == null) return;

		if (!response.mayHaveApplied()) unansweredTtl = earlierUnanswered;
		validity.resetTtl(Math.min(ttl, unansweredTtl));
		record(response);
	}

	/** Returns the successful response, or null if the lease is lost. */
	private Response send(Map<String, ?> extraFields, Trace trace, RetryPolicy policy) throws InterruptedException {
		if (policy.retryTimeout() <= 0) return null;

		Map<String, Object> fields = new HashMap<>(extraFields);
		fields.put("key", renewer.subject.get("key"));
		Request request = trace.addTo(Routes.renew(path, fields));
		boolean endsAtMaxHold = validity.untilMaxHold() <= policy.retryTimeout();

		Response response;
		try {
			response = context.api().call(request, policy);
		} catch (UnavailableException e) {
			if (!endsAtMaxHold) throw e;
			// The maximum holding time has cut the call short, which says nothing about the servers.
			// The call may have given up a moment before that time.
			while (validity.untilMaxHold() > 0) {
				context.clock().sleep(Math.max(validity.untilMaxHold(), 0.001));
			}
			return null;
		}

		if (response.problem() == null || !response.problem().isVerdictOnKey() || renewer.isHandingOver()) {
			return response.orThrow();
		}

		renewer.loseByVerdict(response.problem());
		return null;
	}

	/** Returns a policy that fits several attempts into {@code timeout} seconds. */
	private RetryPolicy policy(double timeout) {
		double tryTimeout = Math.min(context.settings().tryTimeout(), timeout / 3);
		double maxBackoff = Math.min(RetryPolicy.MAX_BACKOFF, timeout / 10);
		return new RetryPolicy(timeout, tryTimeout, maxBackoff, 0, null, timeout);
	}

	/** Records a successful renewal, and returns whether the lease is still valid. */
	private boolean record(Response renewal) {
		renewer.recordRenewal(renewal.sent(), renewal.body());
		return validity.lost() == null;
	}
}
