package raftutil_test

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
)

// A node without a leader is not ready, and forwards no commands.
func TestFollowerKeepsItsLeaderWhileItReceivesEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openScripted(t)
		Receive(t, s.heartbeat("n2", 1))
		observations := make(chan raft.Observation, 10)
		s.Raft().RegisterObserver(raft.NewObserver(observations, false, nil))

		s.call(&raft.AppendEntriesRequest{RPCHeader: from("n2"), Term: 1, PrevLogEntry: 1, PrevLogTerm: 1, Entries: commandAt(2, 1)})
		if s.LastIndex() != 2 {
			t.Fatal("the entry was not stored")
		}
		for len(observations) > 0 {
			if change, ok := (<-observations).Data.(raft.LeaderObservation); ok {
				t.Errorf("the leader has changed to %q", change.LeaderID)
			}
		}
	})
}

// A request from the first entry has no consistency check. Whatever the follower has, it must end up
// with the entries that it acknowledges, without a gap, and apply only those that the request commits.
func TestRequestFromFirstEntry(t *testing.T) {
	for name, c := range map[string]struct {
		held, snapshot      uint64 // the last entry that the follower has received, and then a snapshot's
		to, commit          uint64 // of the request
		wantFirst, wantLast uint64 // the log afterwards
		wantApplied         int64
	}{
		"no snapshot":                        {1, 0, 5, 4, 1, 5, 3},
		"ends before the snapshot":           {1, 9, 5, 20, 0, 0, 0},
		"ends with the snapshot":             {1, 9, 9, 20, 0, 0, 0},
		"ends after the snapshot":            {1, 9, 12, 20, 10, 12, 3},
		"snapshot has replaced a longer log": {15, 9, 12, 20, 10, 12, 3},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := openScripted(t)
				members := raft.EncodeConfiguration(s.voters(3))
				s.call(&raft.AppendEntriesRequest{
					RPCHeader: from("n3"), Term: 1, PrevLogEntry: 1, PrevLogTerm: 1, Entries: entries(raft.LogCommand, 2, c.held),
				})
				if c.snapshot != 0 {
					Receive(t, s.deliver(&raft.InstallSnapshotRequest{
						RPCHeader: from("n2"), SnapshotVersion: 1, Term: 2, LastLogIndex: c.snapshot, LastLogTerm: 2,
						Configuration: members, ConfigurationIndex: 1, Size: 1,
					}, strings.NewReader("x")))
				}

				req := &raft.AppendEntriesRequest{RPCHeader: from("n2"), Term: 2, LeaderCommitIndex: c.commit}
				req.Entries = []*raft.Log{{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: members}}
				for index := uint64(2); index <= c.to; index++ {
					req.Entries = append(req.Entries, commandAt(index, 2)...)
				}
				if resp := s.call(req); resp.Error != nil || !resp.Response.(*raft.AppendEntriesResponse).Success {
					t.Fatalf("got the response %+v, error %v", resp.Response, resp.Error)
				}

				first, errFirst := s.store.Log().FirstIndex()
				last, errLast := s.store.Log().LastIndex()
				if err := errors.Join(errFirst, errLast); err != nil {
					t.Fatal(err)
				}
				if first != c.wantFirst || last != c.wantLast {
					t.Errorf("the log has entries %d to %d, want %d to %d", first, last, c.wantFirst, c.wantLast)
				}
				if applied := s.applied.Load(); applied != c.wantApplied {
					t.Errorf("got %d applied commands, want %d", applied, c.wantApplied)
				}
			})
		})
	}
}
