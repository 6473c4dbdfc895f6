package io.github.doubledutch;

import io.github.doubledutch.values.Endpoint;
import io.github.doubledutch.wire.Reply;
import io.github.doubledutch.wire.Request;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/**
 * Checks that all servers of a client belong to one cluster. Two independent clusters would both
 * grant the same lock. A client with a single address skips the check.
 */
final class ClusterIdCheck {
	/** How many seconds the check may delay the first grant. */
	private static final double TIMEOUT = 1;
	/** An error code that only the client produces. */
	static final String DIFFERENT_CLUSTERS = "different_clusters";

	private final ApiClient api;
	/**
	 * The cluster ID of each server that has responded, or "" if it has none. Guarded by itself.
	 */
	private final Map<Endpoint, String> clusterIds = new LinkedHashMap<>();

	ClusterIdCheck(ApiClient api) {
		this.api = api;
	}

	/** Throws a {@link RefusedException} if a grant is unsafe because the servers' IDs differ. */
	void check(Endpoint grantedBy) throws InterruptedException {
		List<Endpoint> servers = api.settings.servers();
		if (servers.size() == 1) return;
		boolean isFirst;
		boolean isKnown;
		synchronized (clusterIds) {
			isFirst = clusterIds.isEmpty();
			isKnown = clusterIds.containsKey(grantedBy);
		}
		if (isFirst) fetchIds(servers);
		else if (!isKnown) fetchIds(List.of(grantedBy));
		if (onePerCluster().size() < 2) return;
		fetchIds(servers); // the cluster may have been re-created since the last check
		List<Endpoint> onePerCluster = onePerCluster();
		if (onePerCluster.size() < 2) return;
		String reason = onePerCluster.get(0) + " and " + onePerCluster.get(1)
				+ " belong to different clusters and would both grant the same lock;"
				+ " configure only the nodes of one cluster";
		throw RefusedException.of(new Problem(0, DIFFERENT_CLUSTERS, "different clusters", reason, Map.of()));
	}

	private void fetchIds(List<Endpoint> servers) throws InterruptedException {
		for (Endpoint server : servers) {
			Request request = Request.get("/v1/cluster/id", Request.hasField("cluster_id"));
			Reply reply = api.attempt(server, request, TIMEOUT / servers.size(), 0);
			// A server without a usable response is asked again when it grants something.
			if (!(reply instanceof Reply.Received response) || response.status() >= 500) continue;
			if (response.status() < 400 && !request.isProvenBy(response)) continue;
			synchronized (clusterIds) {
				clusterIds.put(server, response.body().text("cluster_id"));
			}
		}
	}

	/** Returns one server of each distinct cluster. */
	private List<Endpoint> onePerCluster() {
		synchronized (clusterIds) {
			Map<String, Endpoint> byCluster = new LinkedHashMap<>();
			clusterIds.forEach((server, cluster) -> {
				if (!cluster.isEmpty()) byCluster.putIfAbsent(cluster, server);
			});
			return List.copyOf(byCluster.values());
		}
	}
}
