package server_test

import (
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// withOverlap runs test on a cluster in which an overlap of the access token "app" has lasted a minute.
// useOld sends a request with the old secret to a node.
func withOverlap(t *testing.T, test func(cluster *jobCluster, useOld func(name string))) {
	withJobCluster(t, func(cluster *jobCluster) {
		var token struct{ Secret string }
		cluster.request("n1", "POST", "/v1/tokens/app", `{"rights":["read:*"]}`, &token)
		cluster.send("n1", "POST", "/v1/tokens/app/rotate", `{"keep_old":3600}`)
		time.Sleep(time.Minute)

		test(cluster, func(name string) { cluster.send(name, "GET", "/metrics", "", servertest.Bearer(token.Secret)...) })
	})
}

// wantIdle checks that the given nodes know of a request with the old secret, and report an idle time
// of at most want, and at least a round less.
func (c *jobCluster) wantIdle(want time.Duration, names ...string) {
	c.t.Helper()
	for _, name := range names {
		var token struct {
			Idle   float64 `json:"old_secret_idle"`
			Client string  `json:"old_secret_client"`
		}
		c.request(name, "GET", "/v1/tokens/app", "", &token)

		if short := want.Seconds() - token.Idle; short < -1 || short > 5 || !strings.HasPrefix(token.Client, "request from ") {
			c.t.Errorf("%s: got %+v, want %v and a request", name, token, want)
		}
	}
}

func TestAllNodesLearnOfAnOldSecretWithoutALogEntry(t *testing.T) {
	withOverlap(t, func(cluster *jobCluster, useOld func(string)) {
		before := cluster.members["n1"].node.ClusterStats().LastIndex
		useOld("n3")
		time.Sleep(6 * time.Second)
		cluster.wantIdle(6*time.Second, memberNames...)

		time.Sleep(time.Minute)
		cluster.wantIdle(66*time.Second, memberNames...)
		if after := cluster.members["n1"].node.ClusterStats().LastIndex; after != before {
			t.Errorf("the log has grown from %d to %d entries", before, after)
		}
	})
}

// The node may have seen a use just before it stopped.
func TestRestartOfANodeRestartsTheIdleTimeEverywhere(t *testing.T) {
	withOverlap(t, func(cluster *jobCluster, useOld func(string)) {
		useOld("n1")
		time.Sleep(time.Minute)

		cluster.restart("n3")
		time.Sleep(12 * time.Second)
		cluster.wantIdle(12*time.Second, memberNames...)
	})
}

func TestUseOfAnOldSecretDuringAPartitionShowsOnceItHeals(t *testing.T) {
	withOverlap(t, func(cluster *jobCluster, useOld func(string)) {
		cluster.network.Isolate("n3", true)
		time.Sleep(10 * time.Second)
		useOld("n3")
		time.Sleep(20 * time.Second)

		cluster.network.Isolate("n3", false)
		time.Sleep(20 * time.Second)
		cluster.wantIdle(40*time.Second, memberNames...)
	})
}
