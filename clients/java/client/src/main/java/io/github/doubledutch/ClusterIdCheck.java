package io.github.doubledutch;

import io.github.doubledutch.values.Endpoint;
import io.github.doubledutch.wire.Reply;
import io.github.doubledutch.wire.Request;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/**
 * Finds out whether the servers of a client belong to one cluster. Two that know nothing of each other would both grant the same lock. A client
 * with one address asks for nothing.
 */
final class ClusterIdCheck {
	/** The seconds that the first grant may wait for answers. */
	private static final double TIMEOUT = 1;
	/** The code of the refusal, which no server makes. */
	static final String DIFFERENT_CLUSTERS = "different_clusters";

	private final ApiClient api;
	/** The id of the cluster of each server that has answered; empty if it has none to tell. Guarded by itself. */
	private final Map<Endpoint, String> clusterIds = new LinkedHashMap<>();

	ClusterIdCheck(ApiClient api) {
		this.api = api;
	}

	/** Throws a {@link RefusedException} if what a server has granted is worth nothing, since others of the servers would grant it as well. */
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
		fetchIds(servers); // a cluster may have been made anew since
		List<Endpoint> onePerCluster = onePerCluster();
		if (onePerCluster.size() < 2) return;
		String reason = onePerCluster.get(0) + " and " + onePerCluster.get(1) + " do not belong to one cluster, so that both would grant the same lock";
		throw RefusedException.of(new Problem(0, DIFFERENT_CLUSTERS, "different clusters", reason, Map.of()));
	}

	private void fetchIds(List<Endpoint> servers) throws InterruptedException {
		for (Endpoint server : servers) {
			Reply reply = api.sendOnce(server, Request.get("/v1/cluster/id"), TIMEOUT / servers.size());
			if (!(reply instanceof Reply.Received response) || response.status() >= 500) continue; // asked again when it grants something
			synchronized (clusterIds) {
				clusterIds.put(server, response.body().text("cluster_id"));
			}
		}
	}

	/** Returns one server of each cluster. */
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
