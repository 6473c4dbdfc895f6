package raftutil

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// followerResponse is a request of a leader, with the follower's response.
type followerResponse struct {
	term, entry uint64 // of the request; entry is 0 if it has none
	raft.AppendEntriesResponse
}

func stored(term, entry uint64) followerResponse {
	return followerResponse{term, entry, raft.AppendEntriesResponse{Term: term, Success: true}}
}

func rejected(term, followerTerm, lastLog uint64) followerResponse {
	return followerResponse{term, 0, raft.AppendEntriesResponse{Term: followerTerm, LastLog: lastLog}}
}

// Another leader may rightly remove entries that a follower has acknowledged. That is no lost write.
func TestOnlyALossWithinOneTermIsReported(t *testing.T) {
	for _, row := range []struct {
		name      string
		responses []followerResponse
		later     time.Duration
		want      string
	}{
		{name: "shorter log", responses: []followerResponse{stored(2, 9), rejected(2, 2, 8)}, want: "n2"},
		{name: "shorter log two hours ago", responses: []followerResponse{stored(2, 9), rejected(2, 2, 8)}, later: 2 * time.Hour},
		{name: "heartbeat without a last index", responses: []followerResponse{stored(2, 9), stored(2, 0)}},
		{name: "follower is in a later term", responses: []followerResponse{stored(2, 9), rejected(2, 3, 8)}},
		{name: "leader is elected again", responses: []followerResponse{stored(2, 9), rejected(4, 4, 8)}},
		{name: "late response of an earlier term", responses: []followerResponse{stored(4, 0), stored(2, 9), rejected(4, 4, 8)}},
	} {
		t.Run(row.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				engine := &Engine{opts: Options{Logger: slog.New(slog.DiscardHandler)}}
				for _, resp := range row.responses {
					req := &raft.AppendEntriesRequest{Term: resp.term}
					if resp.entry != 0 {
						req.Entries = []*raft.Log{{Index: resp.entry}}
					}
					engine.checkFollowerLog("n2", engine.followers.acknowledged("n2", req.Term), req, &resp.AppendEntriesResponse)
				}
				time.Sleep(row.later)
				if got := engine.ShrunkFollower(); got != row.want {
					t.Errorf("got a report about %q, want %q", got, row.want)
				}
			})
		})
	}
}
