package io.github.doubledutch;

import static io.github.doubledutch.SharedServer.resultOf;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.github.doubledutch.ddtest.TestServer;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;

/** A client with several server addresses. */
class ClusterTest {
	@Test
	void leaseAndWaiterSurviveAFailover() {
		try (TestServer cluster = TestServer.cluster(3)) {
			DoubleDutch dd = SharedServer.builder(cluster).build();
			Lease lease = dd.lock("failover");
			CompletableFuture<Lease> waiter = SharedServer.lockInBackground(dd.request("failover"));
			cluster.awaitWaiters("failover", 1);
			cluster.failOver();
			assertTrue(lease.isHeld());
			lease.close();
			assertTrue(resultOf(waiter).token() > lease.token());
			resultOf(waiter).close();
		}
	}

	@Test
	void serversOfDifferentClustersAreRejected() {
		try (TestServer one = TestServer.start(); TestServer two = TestServer.start()) {
			DoubleDutch dd = DoubleDutch.connect(one.url(), two.url());
			for (Executable call : List.<Executable>of(() -> dd.lock("both"), dd::session, () -> dd.once("both", () -> {}))) {
				assertEquals("different_clusters", assertThrows(RefusedException.class, call).code());
			}
		}
	}
}
