package node_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/doubledutch-lock/doubledutch/internal/node/cluster"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
)

// Only the leader rejects unknown instances. A follower that is catching up may still know its
// leader by an older instance ID.
func TestOnlyLeaderRejectsUnknownInstances(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		name, leader := c.Leader()
		f := c.Followers()[0]
		replaced := cluster.Peer{ClusterID: leader.Store.ClusterID(), Name: name, Instance: "0123456789abcdef"}
		if err := f.Hooks.Admit(replaced, false); err != nil {
			t.Errorf("a follower rejects a leader with a new instance: %v", err)
		}
		replaced.Name = f.Store.Name()
		if err := leader.Hooks.Admit(replaced, false); err == nil || !strings.Contains(err.Error(), "removed") {
			t.Errorf("admitting an unknown instance at the leader: got: %v", err)
		}
		if err := leader.Hooks.Admit(f.Cluster.Self(), false); err != nil {
			t.Error(err)
		}
		replaced.ClusterID = "another"
		if err := f.Hooks.Admit(replaced, false); err == nil {
			t.Error("a node of another cluster is admitted")
		}
	})
}
