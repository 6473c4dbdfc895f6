package raftutil_test

import (
	"reflect"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
)

// Heartbeats are at least a tenth of the timeout apart, and little else may reach a follower.
func TestIdleLeaderSendsLittleBesidesHeartbeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		f := c.Followers()[0]
		time.Sleep(5 * time.Second) // until the cluster is idle
		const period = 2 * time.Second
		messages, last := 0, f.Engine.LastContact()
		for start := time.Now(); time.Since(start) < period; time.Sleep(2 * time.Millisecond) {
			if at := f.Engine.LastContact(); at.After(last) {
				messages, last = messages+1, at
			}
		}
		if most := int(period / (f.Engine.SilenceTimeout() / 10)); messages == 0 || messages > most {
			t.Errorf("got %d messages in %v, want 1 to %d", messages, period, most)
		}
	})
}

func TestIdleFollowerIsSentItsRemoval(t *testing.T) {
	for range 10 { // Raft's goroutines race
		synctest.Test(t, func(t *testing.T) {
			c := OpenTrio(t)
			_, leader := c.Leader()
			f := c.Followers()[0]
			time.Sleep(5500 * time.Millisecond)
			if err := leader.Remove(f.Store.Name()); err != nil {
				t.Fatal(err)
			}
			time.Sleep(2 * node.LAN.Commit)
			if f.Cluster.HasMember(f.Cluster.ID()) {
				t.Error("the follower does not know that it was removed")
			}
		})
	}
}

// The in-memory network has no latency, so any delay comes from waiting for a timer.
func TestWriteToIdleClusterIsNotDelayed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		_, leader := c.Leader()
		time.Sleep(5 * time.Second)
		for range 10 {
			time.Sleep(330 * time.Millisecond)
			start := time.Now()
			MustPropose(t, leader, TryLockCmd(node.NewKey()), locktable.Granted)
			if took := time.Since(start); took != 0 {
				t.Errorf("the write waited %v for a timer", took)
			}
			index := leader.FSM.AppliedIndex()
			time.Sleep(2 * node.LAN.Commit)
			for _, f := range c.Followers() {
				if f.FSM.AppliedIndex() < index {
					t.Errorf("%s has not applied the write after two commit timeouts", f.Store.Name())
				}
			}
		}
	})
}

// If a transfer starts before the leader has processed the follower's last acknowledgement, Raft
// waits for one more request to it. The leader accepts no commands meanwhile.
func TestTransferDoesNotWaitForAnIdleRequest(t *testing.T) {
	for idleFor := 5 * time.Second; idleFor < 6*time.Second; idleFor += 300 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			c := OpenTrio(t)
			_, leader := c.Leader()
			f := c.Followers()[0]
			synctest.Sleep(idleFor)
			replication := reflect.ValueOf(leader.Raft()).Elem().FieldByName("leaderState").FieldByName("replState")
			next := replication.MapIndex(reflect.ValueOf(f.Cluster.ID())).Elem().FieldByName("nextIndex")
			atomic.StoreUint64((*uint64)(next.Addr().UnsafePointer()), leader.Raft().LastIndex())
			start := time.Now()
			if err := leader.Transfer(f.Store.Name()); err != nil || time.Since(start) > 50*time.Millisecond {
				t.Errorf("after %v without commands, the transfer took %v: %v", idleFor, time.Since(start), err)
			}
		})
	}
}

// While the leader's disk is busy, its requests name the entry but do not commit it. They must not make
// the follower count as idle.
func TestCommitAfterSlowWriteIsNotHeldBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var disks Disks
		c := OpenTrioWith(t, disks.Simulation())
		name, leader := c.Leader()
		gate := disks.Log(name).Gate
		gate.Lock()
		time.AfterFunc(10*node.LAN.Commit, gate.Unlock)
		MustPropose(t, leader, TryLockCmd("db"), locktable.Granted)

		index := leader.FSM.AppliedIndex()
		time.Sleep(3 * node.LAN.Commit)
		for _, f := range c.Followers() {
			if f.FSM.AppliedIndex() < index {
				t.Errorf("%s has not applied the write after three commit timeouts", f.Store.Name())
			}
		}
	})
}

// The follower has acknowledged an equal request. The node does not lead, as if it had just stepped down.
func TestObsoleteEmptyRequestIsNotSent(t *testing.T) {
	for name, tt := range map[string]struct {
		appended []*raft.Log // before the request is repeated
		wantWait time.Duration
	}{
		"the node has stepped down": {wantWait: time.Second},
		"the log has a new entry":   {appended: commandAt(2, 1)},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := openScripted(t)
				go func() { (<-s.transport.sent).response <- success() }()
				sendCommitIndex := func() error {
					req := &raft.AppendEntriesRequest{Term: 1, PrevLogEntry: 1, PrevLogTerm: 1, LeaderCommitIndex: 1}
					return s.Guard().AppendEntries("n2", "n2", req, &raft.AppendEntriesResponse{})
				}
				if err := sendCommitIndex(); err != nil {
					t.Fatal(err)
				}
				s.call(&raft.AppendEntriesRequest{RPCHeader: from("n3"), Term: 1, PrevLogEntry: 1, PrevLogTerm: 1, Entries: tt.appended})

				start := time.Now()
				result := make(chan error, 1)
				go func() { result <- sendCommitIndex() }()

				if err := Receive(t, result); err != nil || time.Since(start) != tt.wantWait {
					t.Errorf("got the error %v after %v, want none after %v", err, time.Since(start), tt.wantWait)
				}
			})
		})
	}
}
