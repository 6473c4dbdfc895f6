package membership_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
)

// The leader skips a follower whose disk is full too, and then every node grants locks.
func TestLeaderWithFullDiskTransfersLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var disks Disks
		c := OpenTrioWith(t, disks.Simulation())
		old, _ := c.Leader()
		f := c.Followers()
		disks.Log(f[0].Store.Name()).Full.Store(true)
		disks.Log(old).Full.Store(true)
		time.Sleep(2 * time.Second)
		if name, _ := c.Leader(); name != f[1].Store.Name() {
			t.Fatalf("%s leads, want %s", name, f[1].Store.Name())
		}
		for name, n := range c.Nodes {
			MustPropose(t, n, TryLockCmd(name), locktable.Granted)
		}
	})
}

func TestLeaderStaysWhileAllDisksAreFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var disks Disks
		c := OpenTrioWith(t, disks.Simulation())
		_, leader := c.Leader()
		term, f := leader.Raft().CurrentTerm(), c.Followers()[0]
		for name := range c.Nodes {
			disks.Log(name).Full.Store(true)
		}
		time.Sleep(time.Minute)
		if now := leader.Raft().CurrentTerm(); now != term {
			t.Errorf("the term has risen from %d to %d", term, now)
		}
		for name, n := range c.Nodes {
			if _, err := n.Propose(t.Context(), TryLockCmd("db")); !errors.Is(err, node.ErrDiskFull) {
				t.Errorf("%s: got %v, want a full disk", name, err)
			}
		}
		disks.Log(f.Store.Name()).Full.Store(false)
		time.Sleep(2 * time.Second)
		MustPropose(t, leader, TryLockCmd("db"), locktable.Granted)
	})
}

func TestLeaderWithStalledDiskTransfersLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var disks Disks
		c := OpenTrioWith(t, disks.Simulation())
		c.AwaitLevel(command.Version)
		old, _ := c.Leader()
		f := c.Followers()[0]
		disks.Log(old).Gate.Lock()
		defer disks.Log(old).Gate.Unlock()
		_, _ = f.Propose(t.Context(), TryLockCmd("db")) // the outcome of this write may be unknown
		MustPropose(t, f, TryLockCmd("db"), locktable.Granted)
	})
}

func TestLeaderStaysWhileAllDisksAreSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var disks Disks
		c := OpenTrioWith(t, disks.Simulation())
		c.AwaitLevel(command.Version)
		_, leader := c.Leader()
		term := leader.Raft().CurrentTerm()
		// Each disk stalls in turn, the leader's last, so no follower is writing at that moment.
		for _, n := range append(c.Followers(), leader) {
			disk := disks.Log(n.Store.Name())
			disk.Gate.Lock()
			time.AfterFunc(3*time.Second, disk.Gate.Unlock)
			MustPropose(t, leader, TryLockCmd(n.Store.Name()), locktable.Granted)
			time.Sleep(10 * time.Second)
		}
		if now := leader.Raft().CurrentTerm(); now != term {
			t.Errorf("the term has risen from %d to %d", term, now)
		}
		if testing.Short() {
			return
		}

		// A minute later, the followers' disks count as healthy again.
		time.Sleep(time.Minute)
		disks.Log(leader.Store.Name()).Full.Store(true)
		time.Sleep(time.Second)
		if leader.Leads() {
			t.Error("the leader has found no successor")
		}
	})
}
