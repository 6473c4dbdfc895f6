package membership_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/node/cluster"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
)

func TestHazardsAreLoggedOnceWhenTheyAppear(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenCluster(t, nil)
		check := func(when string, missingFlags, foreignCallers int) {
			t.Helper()
			time.Sleep(3 * time.Second)
			log := c.Logs.String()
			if strings.Count(log, "would bootstrap a second cluster") != missingFlags ||
				strings.Count(log, "another cluster has a member") != foreignCallers || strings.Contains(log, "ignores --join") {
				t.Fatalf("%s: want %d warnings about flags and %d about callers:\n%s", when, missingFlags, foreignCallers, log)
			}
		}
		check("with one node", 0, 0)

		// Only n1 would bootstrap again. n2 would wait to be added.
		waiting := startWaiting(c, "n2", nil)
		if err := c.Nodes["n1"].Add("n2", "addr-of-n2"); err != nil {
			t.Fatal(err)
		}
		n2 := awaitOpened(t, c, "n2", waiting)
		n2.Hooks.Foreign(c.Nodes["n1"].Cluster.Self(), true) // Raft may dial before n2 has the cluster ID
		check("with two nodes", 1, 0)

		n2.Hooks.Foreign(cluster.Peer{ClusterID: "other", Name: "n9"}, true)
		check("after a call from another cluster", 1, 1)
	})
}

// n2 was first started without --join, and so is a cluster of its own.
func TestIgnoredJoinIsReported(t *testing.T) {
	if testing.Short() {
		t.Skip("restarts a node with a data directory and TLS")
	}
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.dirs = map[string]string{"n2": t.TempDir()}
		s.start("n1", node.Cluster{})
		mustClose(t, s.start("n2", node.Cluster{}))

		n2 := s.start("n2", node.Cluster{Join: siteAddress("n1")})
		time.Sleep(time.Second)
		if got := hazardsOf(t, n2, "n2").GetIgnoredJoin(); got != "host1:7001" {
			t.Errorf("n2 reports that it ignores %q", got)
		}
	})
}
