package cluster_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/doubledutch-lock/doubledutch/internal/node/cluster"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
)

// Only the leader knows who was replaced. A follower may know the leader by the data that it had before, as long as it is taught the log.
func TestWhoIsAdmitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		name, leader := c.Leader()
		f := c.Followers()[0]
		anew := cluster.Peer{ClusterID: leader.Store.ClusterID(), Name: name, Instance: "0123456789abcdef"}
		if err := f.Hooks.Admit(anew, false); err != nil {
			t.Errorf("a follower refuses a leader that was replaced: %v", err)
		}
		anew.Name = f.Store.Name()
		if err := leader.Hooks.Admit(anew, false); err == nil || !strings.Contains(err.Error(), "removed") {
			t.Errorf("the leader says to the old data of a member: %v", err)
		}
		if err := leader.Hooks.Admit(f.Cluster.Self(), false); err != nil {
			t.Error(err)
		}
		anew.ClusterID = "another"
		if err := f.Hooks.Admit(anew, false); err == nil {
			t.Error("a node of another cluster is admitted")
		}
	})
}
