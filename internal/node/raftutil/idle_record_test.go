package raftutil

import (
	"testing"

	"github.com/hashicorp/raft"
)

// A pipeline has several equal requests in flight, so a second acknowledgement can arrive while holdBack
// waits. If the follower then restarts, the waiting request must still be released.
func TestRepeatedAcknowledgementKeepsTheRecordOfAnIdleFollower(t *testing.T) {
	var followers idleFollowers
	req := &raft.AppendEntriesRequest{Term: 1, PrevLogEntry: 5, LeaderCommitIndex: 5}
	followers.record("n2", req, true)
	watched := followers.knowing("n2", req)

	followers.record("n2", req, true)
	followers.record("n2", &raft.AppendEntriesRequest{Term: 1}, false)

	select {
	case <-watched.lost:
	default:
		t.Error("the failed heartbeat has not released the request")
	}
}
