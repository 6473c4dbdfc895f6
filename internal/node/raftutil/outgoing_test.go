package raftutil_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// withEachPath runs test twice in a bubble: send makes single requests, and then uses a pipeline.
func withEachPath(t *testing.T, test func(t *testing.T, s *scripted)) {
	for name, pipelines := range map[string]bool{"single": false, "pipelined": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := openScripted(t)
				s.pipelines = pipelines
				test(t, s)
			})
		})
	}
}

// appendEntries passes req to the guard, and waits for the response.
func (s *scripted) appendEntries(to raft.ServerID, addr raft.ServerAddress, req *raft.AppendEntriesRequest) {
	if !s.pipelines {
		_ = s.Guard().AppendEntries(to, addr, req, &raft.AppendEntriesResponse{})
		return
	}

	p := s.openPipeline(to, addr)
	if p == nil {
		return
	}
	go func() {
		select {
		case <-p.Consumer():
		case <-s.transport.done:
		}
	}()
	_, _ = p.AppendEntries(req, &raft.AppendEntriesResponse{})
	_ = p.Close()
}

// send passes entries of the current term to the guard, as a replication goroutine does. It returns the
// request that has reached the network, or nil if none has yet.
func (s *scripted) send(to raft.ServerID, addr raft.ServerAddress, entries ...*raft.Log) *sent {
	req := &raft.AppendEntriesRequest{Term: s.Term(), Entries: entries}
	go s.appendEntries(to, addr, req)
	synctest.Wait()
	select {
	case m := <-s.transport.sent:
		return &m
	default:
		return nil
	}
}

// This node has taken over a member's address. A leader steps down when it gets its own request.
func TestNodeSendsNothingToItsOwnAddress(t *testing.T) {
	withEachPath(t, func(t *testing.T, s *scripted) {
		if m := s.send("n2", "n1"); m != nil {
			t.Errorf("the node has sent itself %+v", m.request)
		}
	})
}

func TestRequestOfEndedTermIsNotSent(t *testing.T) {
	withEachPath(t, func(t *testing.T, s *scripted) {
		s.call(&raft.AppendEntriesRequest{RPCHeader: from("n2"), Term: 2})
		go s.appendEntries("n3", "n3", &raft.AppendEntriesRequest{Term: 1, Entries: commandAt(2, 1)})
		synctest.Wait()
		if len(s.transport.sent) > 0 {
			t.Error("the request was sent")
		}
	})
}

func TestRequestSizeIsLimitedOnlyBeyond64Entries(t *testing.T) {
	withEachPath(t, func(t *testing.T, s *scripted) {
		for _, row := range []struct {
			name              string
			count, size, want int
		}{
			{"one large entry", 1, 256 << 10, 1},
			{"many large entries", 100, 256 << 10, 64},
			{"many small entries", 200, 512, 128},
		} {
			m := s.send("n2", "n2", slices.Repeat([]*raft.Log{{Data: make([]byte, row.size)}}, row.count)...)
			if got := len(m.request.(*raft.AppendEntriesRequest).Entries); got != row.want {
				t.Errorf("%s: the request has %d, want %d", row.name, got, row.want)
			}
		}
	})
}

// Each request is offered 512 entries of 2 KiB, or of 32 KiB, of which 128 are 4 MiB.
func TestRequestsToDistantFollowerGrowWhileItRespondsQuickly(t *testing.T) {
	const quick, slow = distance, distance + 300*time.Millisecond
	for name, tt := range map[string]struct {
		isNear, fails, rejects bool
		entrySize              int
		took                   []time.Duration // each request
		want                   []int           // its entries
	}{
		"fast link":       {entrySize: 2 << 10, took: []time.Duration{quick, quick, quick, quick}, want: []int{64, 128, 256, 512}},
		"large entries":   {entrySize: 32 << 10, took: []time.Duration{quick, quick, quick}, want: []int{64, 128, 128}},
		"slow link":       {entrySize: 2 << 10, took: []time.Duration{slow, slow}, want: []int{64, 64}},
		"link slows down": {entrySize: 2 << 10, took: []time.Duration{quick, slow, quick}, want: []int{64, 128, 64}},
		"failure":         {fails: true, entrySize: 2 << 10, took: []time.Duration{quick, quick}, want: []int{64, 64}},
		"rejection":       {rejects: true, entrySize: 2 << 10, took: []time.Duration{quick, quick}, want: []int{64, 64}},
		"near follower":   {isNear: true, entrySize: 2 << 10, took: []time.Duration{0, 0}, want: []int{64, 64}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := openScripted(t)
				for !tt.isNear && s.DistanceTo("n2") == 0 {
					s.RecordExchange("n2", distance)
				}

				var got []int
				for _, took := range tt.took {
					m := s.send("n2", "n2", slices.Repeat([]*raft.Log{{Data: make([]byte, tt.entrySize)}}, 512)...)
					got = append(got, len(m.request.(*raft.AppendEntriesRequest).Entries))
					time.Sleep(took)
					if tt.fails {
						m.response <- nil
					} else {
						m.response <- &raft.AppendEntriesResponse{RPCHeader: from("n2"), Term: 1, Success: !tt.rejects}
					}
					synctest.Wait()
				}
				if !slices.Equal(got, tt.want) {
					t.Errorf("the requests have %v entries, want %v", got, tt.want)
				}
			})
		})
	}
}

// Raft dispatches a configuration before it counts acknowledgements by it, in one step of its main loop.
func TestConfigurationIsNotSentBeforeMainLoopHasFinishedItsStep(t *testing.T) {
	withEachPath(t, func(t *testing.T, s *scripted) {
		s.deliver(&raft.RequestVoteRequest{RPCHeader: from("n2"), Term: 1, LastLogIndex: 1, LastLogTerm: 1}, nil)
		if s.send("n2", "n2", &raft.Log{Index: 2, Term: 1, Type: raft.LogConfiguration}) != nil {
			t.Error("the entry was sent while the main loop was busy")
		}
		time.Sleep(5 * writeLatency)
		if len(s.transport.sent) != 1 {
			t.Error("the entry was not sent afterwards")
		}
	})
}

// A removed server must learn of its removal. But once it is gone, a new node at its address would take
// further requests for calls from a former cluster.
func TestRemovedServerIsCalledUntilItFails(t *testing.T) {
	withEachPath(t, func(t *testing.T, s *scripted) {
		s.send("n3", "n3").response <- nil
		synctest.Wait()
		s.send("n3", "n3").response <- &raft.AppendEntriesResponse{Term: 1, Success: true}
		removal := &raft.Log{Index: 2, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(s.voters(2))}
		s.call(&raft.AppendEntriesRequest{RPCHeader: from("n2"), Term: 1, PrevLogEntry: 1, PrevLogTerm: 1, Entries: []*raft.Log{removal}})

		m := s.send("n3", "n3")
		if m == nil {
			t.Fatal("a removed server that responds is not called")
		}
		m.response <- nil
		synctest.Wait()
		if s.send("n3", "n3") != nil {
			t.Error("a removed server is called after it has failed")
		}
	})
}
