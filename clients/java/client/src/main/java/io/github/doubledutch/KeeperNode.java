package io.github.doubledutch;

import io.github.doubledutch.transport.HttpTransport;
import io.github.doubledutch.values.Endpoint;
import java.util.HashMap;
import java.util.Map;

/**
 * Chooses the node for the {@link Keeper}'s requests, and decides when to leave it. The keeper's monitor
 * guards it.
 *
 * <p>An overloaded node serves renewals on open connections first, and accepts new connections last. The
 * keeper therefore stays at the node that has renewed last, even if the application's requests time out
 * there and move on.
 *
 * <p>For example, two requests overlap at such a node. The first has the keeper's only connection, and
 * gets its response. The second waits for a new connection, and becomes overdue. But the node has renewed
 * something since that one was sent, so its leases go to the same node again, on the connection that works.
 */
final class KeeperNode {
	private static final double LONG_AGO = Double.NEGATIVE_INFINITY;

	private final Endpoints endpoints;
	/** When each node's last renewal arrived. */
	private final Map<Endpoint, Double> renewedAt = new HashMap<>();
	private Endpoint current;
	/** When the keeper's connections are closed. Its node then has no advantage over the application's. */
	private double idleAt = LONG_AGO;
	/** When the newest request that has renewed something was sent. */
	private double newestRenewal = LONG_AGO;

	KeeperNode(Endpoints endpoints) {
		this.endpoints = endpoints;
	}

	/** Returns the node for a request that is sent now. */
	Endpoint choose(double now) {
		if (now >= idleAt) current = endpoints.preferredServer();
		idleAt = now + HttpTransport.MAX_IDLE;
		return current;
	}

	/**
	 * Records that a request has renewed something. The late response of a slow node does not bring the
	 * keeper back from one that has served a newer request.
	 */
	void recordRenewal(KeeperRequest request, double now) {
		renewedAt.put(request.server, now);
		if (hasOvertaken(request)) return;

		newestRenewal = request.sent;
		current = request.server;
	}

	/** Returns whether a newer request has renewed something. */
	boolean hasOvertaken(KeeperRequest request) {
		return request.sent < newestRenewal;
	}

	/**
	 * Moves on from the node of a request that has failed or is overdue, and returns true, unless that
	 * node has renewed something since the request was sent.
	 */
	boolean leave(KeeperRequest failed) {
		if (renewedAt.getOrDefault(failed.server, LONG_AGO) >= failed.sent) return false;

		if (current.equals(failed.server)) current = endpoints.serverAfter(current);
		return true;
	}
}
