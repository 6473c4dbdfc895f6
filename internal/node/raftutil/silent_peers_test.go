package raftutil_test

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
	"github.com/doubledutch-lock/doubledutch/internal/node/raftutil"
	"github.com/doubledutch-lock/doubledutch/internal/storage"
)

// In these tests the peers are frozen: a request to them neither fails nor gets a response.

// Raft counts a response that the guard makes up as contact with that follower.
func TestIdleLeaderStepsDownIfFollowersAreSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openScripted(t)
		s.elect()
		for start := time.Now(); time.Since(start) < scriptedTimeout; {
			req, m := awaitSent[*raft.AppendEntriesRequest](s)
			m.response <- &raft.AppendEntriesResponse{RPCHeader: from(string(m.to)), Term: req.Term, Success: true}
		}
		if !s.IsLeader() || s.CommitIndex() != 2 {
			t.Fatalf("got state %v and commit index %d, want an idle leader", s.Raft().State(), s.CommitIndex())
		}

		time.Sleep(2 * scriptedTimeout)
		if s.IsLeader() {
			t.Error("the node still leads two election timeouts after the last response")
		}
	})
}

// closingTransport is a scriptedTransport whose pending requests fail when it is closed.
type closingTransport struct {
	*scriptedTransport
	fail func()
}

func (t closingTransport) Close() error {
	t.fail()
	return nil
}

// A request can take longer than the server may take to shut down, for example with a large snapshot.
func TestShutdownDoesNotWaitForSilentPeers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, inmem := raft.NewInmemTransport("n1")
		s := &scripted{
			t:         t,
			store:     storage.OpenVolatile(storage.Options{Name: "n1"}),
			transport: &scriptedTransport{InmemTransport: inmem, sent: make(chan sent, 1000), done: make(chan struct{})},
		}
		transport := closingTransport{s.transport, sync.OnceFunc(func() { close(s.transport.done) })}
		defer transport.fail()

		s.Engine = raftutil.New(raftutil.Options{
			Store: s.store, ElectionTimeout: scriptedTimeout, CommitTimeout: time.Second, Logger: slog.New(slog.DiscardHandler),
		})
		newTransport := func(hclog.Logger) raft.Transport { return transport }
		if err := s.Start(countingFSM{new(atomic.Int64)}, newTransport, new(s.voters(3))); err != nil {
			t.Fatal(err)
		}
		awaitSent[*raft.RequestPreVoteRequest](s)

		stopped := make(chan error, 1)
		go func() { stopped <- s.Shutdown() }()
		if err := Receive(t, stopped); err != nil {
			t.Error(err)
		}
	})
}
