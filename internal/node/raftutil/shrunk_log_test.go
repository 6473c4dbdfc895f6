package raftutil_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
	"github.com/doubledutch-lock/doubledutch/internal/storage"
)

func TestLeaderReportsAFollowerWhoseLogHasShrunk(t *testing.T) {
	for _, lose := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			disks := map[string]*storage.Memory{"n1": storage.NewMemory(), "n2": storage.NewMemory(), "n3": storage.NewMemory()}
			sim := &node.Simulation{Open: func(o storage.Options) (*storage.Store, error) {
				return storage.OpenOn(o, disks[o.Name].Attach(func() bool { return false }))
			}}
			c := OpenTrioWith(t, sim)
			_, leader := c.Leader()
			follower := c.Followers()[0]
			name := follower.Store.Name()
			MustAcquire(t, leader, AcquireCmd("db", "a", 0), locktable.Granted)
			time.Sleep(time.Second)
			synctest.Wait() // no entry is in flight
			last := follower.Engine.LastIndex()
			if err := follower.Close(); err != nil {
				t.Fatal(err)
			}
			want := ""
			if lose {
				want = name
				if err := disks[name].Attach(func() bool { return false }).Log().DeleteRange(last, last); err != nil {
					t.Fatal(err)
				}
			}
			MustAcquire(t, leader, AcquireCmd("other", "b", 0), locktable.Granted)
			restarted, err := c.Start(name, sim, &node.Cluster{Members: c.Addrs})
			if err != nil {
				t.Fatal(err)
			}
			got := ""
			for _, m := range restarted.Members(t.Context()) {
				got += m.Hazards.GetShrunkFollower()
			}
			if got != want {
				t.Errorf("the members report %q, want %q", got, want)
			}
		})
	}
}
