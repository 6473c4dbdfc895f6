package raftutil_test

import (
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/doubledutch-lock/doubledutch/internal/node/raftutil"
)

// requestAfter returns a request of n2 in the given term, with count entries of term 1 after index.
func requestAfter(term, index, count uint64) *raft.AppendEntriesRequest {
	req := &raft.AppendEntriesRequest{RPCHeader: from("n2"), Term: term, PrevLogEntry: index, PrevLogTerm: 1, LeaderCommitIndex: index}
	for i := range count {
		req.Entries = append(req.Entries, commandAt(index+1+i, 1)...)
	}
	return req
}

// streamTo returns the leader's end of an entry connection whose requests go to handle.
func streamTo(t *testing.T, handle func(raft.RPC), isNear func([]byte) bool) raftutil.Stream {
	leader, follower := net.Pipe()
	go raftutil.ServeConnection(follower, handle, isNear)
	t.Cleanup(func() { _ = leader.Close() })
	return raftutil.NewStream(leader)
}

func mustSend(t *testing.T, stream raftutil.Stream, req *raft.AppendEntriesRequest) {
	t.Helper()
	if err := stream.Send(req); err != nil {
		t.Fatal(err)
	}
}

func mustReceive(t *testing.T, stream raftutil.Stream) (resp raft.AppendEntriesResponse) {
	t.Helper()
	if err := stream.Receive(&resp, time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	return resp
}

func TestFollowerMergesOnlyRequestsThatContinueEachOther(t *testing.T) {
	// handled describes a request that Raft gets.
	type handled struct{ term, previous, entries, commit uint64 }
	for name, tt := range map[string]struct {
		waiting []*raft.AppendEntriesRequest
		want    []handled
	}{
		"consecutive": {
			[]*raft.AppendEntriesRequest{requestAfter(1, 5, 2), requestAfter(1, 7, 1), requestAfter(1, 8, 3)},
			[]handled{{1, 5, 6, 8}},
		},
		"empty ones": {
			[]*raft.AppendEntriesRequest{requestAfter(1, 5, 0), requestAfter(1, 5, 1), requestAfter(1, 6, 0)},
			[]handled{{1, 5, 1, 6}},
		},
		"a gap": {
			[]*raft.AppendEntriesRequest{requestAfter(1, 5, 1), requestAfter(1, 7, 1), requestAfter(1, 8, 1)},
			[]handled{{1, 5, 1, 5}, {1, 7, 2, 8}},
		},
		"a repeated entry": {
			[]*raft.AppendEntriesRequest{requestAfter(1, 5, 1), requestAfter(1, 5, 2)},
			[]handled{{1, 5, 1, 5}, {1, 5, 2, 5}},
		},
		"another term": {
			[]*raft.AppendEntriesRequest{requestAfter(1, 5, 1), requestAfter(2, 6, 1)},
			[]handled{{1, 5, 1, 5}, {2, 6, 1, 6}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var got []handled
				stream := streamTo(t, func(rpc raft.RPC) {
					req := rpc.Command.(*raft.AppendEntriesRequest)
					got = append(got, handled{req.Term, req.PrevLogEntry, uint64(len(req.Entries)), req.LeaderCommitIndex})
					time.Sleep(writeLatency)
					acknowledge(rpc)
				}, raftutil.NeverNear)

				mustSend(t, stream, requestAfter(1, 4, 1)) // the others arrive during its sync
				synctest.Wait()
				for _, req := range tt.waiting {
					mustSend(t, stream, req)
				}
				for range 1 + len(tt.waiting) {
					mustReceive(t, stream)
				}

				if !slices.Equal(got[1:], tt.want) {
					t.Errorf("Raft got %+v, want %+v", got[1:], tt.want)
				}
			})
		})
	}
}

// The disk slows down with a round trip's worth of requests in flight.
func TestSlowFollowerOwesOneSyncForAllWaitingRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const requests = 32
		s := openScripted(t)
		s.disk.Latency = writeLatency
		stream := streamTo(t, s.Guard().Pass, raftutil.NeverNear)

		start := time.Now()
		for i := range uint64(requests) {
			mustSend(t, stream, requestAfter(1, 1+i, 1))
			time.Sleep(distance / requests)
		}
		for range requests {
			if resp := mustReceive(t, stream); !resp.Success {
				t.Fatalf("got the response %+v", resp)
			}
		}

		if took := time.Since(start); took != 2*writeLatency {
			t.Errorf("the requests took %v, want two syncs of %v", took, writeLatency)
		}
		if last, err := s.store.Log().LastIndex(); last != 1+requests || err != nil {
			t.Errorf("the log ends at %d (%v), want %d", last, err, 1+requests)
		}
	})
}

// Reading ahead costs CPU time. Three requests are sent at once in each phase, on the same connection.
func TestFollowerReadsAheadOnlyWhileLeaderMayBeDistant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var isNear atomic.Bool
		var syncs int
		var stored uint64
		stream := streamTo(t, func(rpc raft.RPC) {
			req := rpc.Command.(*raft.AppendEntriesRequest)
			if req.PrevLogEntry != stored {
				t.Errorf("got the entries after %d, want those after %d", req.PrevLogEntry, stored)
			}
			stored += uint64(len(req.Entries))
			syncs++
			time.Sleep(writeLatency)
			acknowledge(rpc)
		}, func([]byte) bool { return isNear.Load() })

		for i, phase := range []struct {
			isNear    bool
			wantSyncs int
		}{{false, 2}, {true, 3}, {false, 2}} {
			isNear.Store(phase.isNear)
			syncs = 0
			var sender sync.WaitGroup
			sender.Go(func() {
				for j := range 3 {
					if err := stream.Send(requestAfter(1, uint64(3*i+j), 1)); err != nil {
						t.Error(err)
					}
					time.Sleep(time.Millisecond)
				}
			})
			for range 3 {
				mustReceive(t, stream)
			}
			sender.Wait()
			if syncs != phase.wantSyncs {
				t.Errorf("phase %d took %d syncs, want %d", i, syncs, phase.wantSyncs)
			}
		}
	})
}

// Both ends read and write a real TLS connection at the same time, which the race detector checks.
func TestRequestsOverlapOnOneTLSConnection(t *testing.T) {
	const requests = 200
	var last uint64 // only the connection's goroutine uses it
	link := openEntryLink(t, func(rpc raft.RPC) {
		req := rpc.Command.(*raft.AppendEntriesRequest)
		continues := req.PrevLogEntry == last
		last += uint64(len(req.Entries))
		rpc.Respond(&raft.AppendEntriesResponse{Success: continues, LastLog: last}, nil)
	})
	if _, err := link.sendEntry(); err != nil {
		t.Fatal(err)
	}
	stream := link.leader.(raftutil.Streamer).OpenStream(link.addr)
	defer func() { _ = stream.Close() }()

	sent := make(chan error, 1)
	go func() {
		var err error
		for index := uint64(1); index <= requests && err == nil; index++ {
			err = stream.Send(requestAfter(0, index, 1))
		}
		sent <- err
	}()
	for index := uint64(1); index <= requests; index++ {
		if resp := mustReceive(t, stream); !resp.Success || resp.LastLog <= index {
			t.Fatalf("the request after entry %d got the response %+v", index, resp)
		}
	}
	if err := <-sent; err != nil {
		t.Error(err)
	}
}
