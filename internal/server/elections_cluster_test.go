package server_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// lead starts a term of the election "outbox" through a node, and returns its lock key.
func (c *jobCluster) lead(name string) string {
	c.t.Helper()
	lockKey := servertest.Key(int(time.Now().Unix() % 1e7))
	c.send(name, "POST", "/v1/locks/outbox", `{"ttl":3600,"key":"`+lockKey+`"}`, "Lock-Election", "true")
	return lockKey
}

// failTerms lets a leader fail n times, with the pause of a client library after each term.
func (c *jobCluster) failTerms(name string, n int) {
	c.t.Helper()
	for range n {
		c.send(name, "DELETE", "/v1/locks/outbox", "", "Lock-Key", c.lead(name))
		time.Sleep(3 * time.Second)
	}
}

// wantElection checks the number of leaders in the given nodes' metrics, and whether they have a stuck lock.
func (c *jobCluster) wantElection(leaders int, isStuck bool, names ...string) {
	c.t.Helper()
	for _, name := range names {
		metrics := c.send(name, "GET", "/metrics", "")
		if want := fmt.Sprintf("doubledutch_prefix_leaders{prefix=\"outbox\"} %d\n", leaders); !strings.Contains(metrics, want) {
			c.t.Errorf("%s does not report %d leaders", name, leaders)
		}
		if got := strings.Contains(metrics, "doubledutch_stuck_lock{"); got != isStuck {
			c.t.Errorf("%s reports a stuck lock: %v, want %v", name, got, isStuck)
		}
	}
}

func TestHealthyElectionStaysQuietThroughRestartsAndAFailover(t *testing.T) {
	withJobCluster(t, func(cluster *jobCluster) {
		cluster.lead("n1")
		for _, name := range memberNames {
			cluster.restart(name)
			time.Sleep(5 * time.Second)
			cluster.wantElection(1, false, memberNames...)
		}

		cluster.restart(memberNames...)
		time.Sleep(5 * time.Second)
		cluster.wantElection(1, false, memberNames...)

		i := slices.IndexFunc(memberNames, func(name string) bool { return cluster.members[name].node.Leads() })
		cluster.network.Isolate(memberNames[i], true)
		time.Sleep(20 * time.Second)
		cluster.wantElection(1, false, slices.Delete(slices.Clone(memberNames), i, i+1)...)
		if strings.Contains(cluster.send(memberNames[i], "GET", "/metrics", ""), "doubledutch_prefix_leaders{") {
			t.Error("the partitioned node still reports leaders")
		}
		cluster.network.Isolate(memberNames[i], false)
	})
}

func TestAllNodesReportFailingLeadersButNoRetiredElection(t *testing.T) {
	withJobCluster(t, func(cluster *jobCluster) {
		cluster.failTerms("n1", 6)
		cluster.wantElection(0, true, memberNames...)

		// One campaign is enough for a node that has restarted, because it judges by the history.
		cluster.restart("n2")
		time.Sleep(2 * time.Second)
		cluster.failTerms("n1", 1)
		cluster.wantElection(0, true, memberNames...)

		// The replay of the log is no campaign, so it cannot bring back the finding of a retired election.
		cluster.restart(memberNames...)
		time.Sleep(5 * time.Second)
		cluster.wantElection(0, false, memberNames...)
	})
}
