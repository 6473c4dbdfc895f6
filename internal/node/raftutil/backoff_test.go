package raftutil_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
)

// Slow disks need ever longer elections (L2). A node that only loses its connections must stay quick.
func TestElectionTimeoutGrowsOnlyWhileElectionsFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openScriptedWith(t, 500*time.Millisecond)
		timeout := func() time.Duration { return s.Raft().ReloadableConfig().ElectionTimeout }

		s.call(&raft.TimeoutNowRequest{RPCHeader: from("n2")})
		time.Sleep(10 * time.Second)
		if got := timeout(); got < 2*time.Second {
			t.Errorf("10 s after the first failed election, the timeout is %v", got)
		}

		Receive(t, s.heartbeat("n2", s.Term()))
		if got := timeout(); got != 600*time.Millisecond {
			t.Errorf("with a leader, the timeout is %v, want 600ms", got)
		}

		time.Sleep(10 * time.Second)
		if got := timeout(); got != 600*time.Millisecond {
			t.Errorf("after failed pre-votes, the timeout is %v, want 600ms", got)
		}
	})
}

// The failure detector must not abort an election that is waiting for this node's disk.
func TestNodeIsVotingWhileItStoresItsVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openScripted(t)
		vote := s.deliver(&raft.RequestVoteRequest{RPCHeader: from("n2"), Term: 2, LastLogIndex: 1, LastLogTerm: 1}, nil)
		if !s.IsVoting() {
			t.Error("the node is not voting during the write")
		}
		Receive(t, vote)
		if s.IsVoting() {
			t.Error("the node is still voting after its response")
		}
	})
}
