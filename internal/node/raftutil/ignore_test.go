package raftutil_test

import (
	"testing"
	"testing/synctest"
	"time"

	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
)

// The old leader must not win one of the elections that are meant to replace it.
func TestLeaderIsIgnoredUntilItHasASuccessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openScripted(t)
		Receive(t, s.heartbeat("n2", 2))
		s.IgnoreLeader("n2", 2, time.Hour)
		if accepted(Receive(t, s.heartbeat("n2", 2))) {
			t.Error("its heartbeat was accepted")
		}

		s.StartElection(2)
		time.Sleep(5 * writeLatency)
		if s.grantsPreVote("n2") {
			t.Error("it got a pre-vote after a failed election")
		}

		Receive(t, s.heartbeat("n3", 4))
		if s.IgnoresLeader() {
			t.Error("it is still ignored under its successor")
		}
		s.StartElection(4)
		time.Sleep(5 * writeLatency)
		if !s.grantsPreVote("n2") {
			t.Error("it got no pre-vote after its successor had failed")
		}
	})
}
