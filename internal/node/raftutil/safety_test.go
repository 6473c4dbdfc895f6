package raftutil_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
	"github.com/doubledutch-lock/doubledutch/internal/node/raftutil"
)

// These tests hold the engine to the rules of the Raft paper, with schedules in which the library
// alone breaks them.

func accepted(r raft.RPCResponse) bool {
	resp, ok := r.Response.(*raft.AppendEntriesResponse)
	return ok && r.Error == nil && resp.Success
}

func commandAt(index, term uint64) []*raft.Log {
	return []*raft.Log{{Index: index, Term: term, Type: raft.LogCommand}}
}

// A heartbeat of term 2 arrives while the node is storing term 3, in which it votes.
func TestHeartbeatDoesNotLowerTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openScripted(t)
		vote := s.deliver(&raft.RequestVoteRequest{RPCHeader: from("n3"), Term: 3, LastLogIndex: 1, LastLogTerm: 1}, nil)
		time.Sleep(writeLatency / 2)
		heartbeat := s.heartbeat("n2", 2)
		if !Receive(t, vote).Response.(*raft.RequestVoteResponse).Granted {
			t.Error("the vote was denied")
		}
		if accepted(Receive(t, heartbeat)) {
			t.Error("the heartbeat of the older term was accepted")
		}
		stored, err := s.store.Stable().GetUint64([]byte(raftutil.KeyCurrentTerm))
		if term := s.Raft().CurrentTerm(); term != 3 || stored != 3 || err != nil {
			t.Errorf("the term is %d, and %d on disk (%v); want 3", term, stored, err)
		}
		if accepted(s.call(&raft.AppendEntriesRequest{RPCHeader: from("n2"), Term: 2, PrevLogEntry: 1, PrevLogTerm: 1, Entries: commandAt(2, 2)})) {
			t.Error("an entry of the older term was accepted after the vote")
		}
	})
}

func TestLowerTermIsFatal(t *testing.T) {
	var fatal error
	store, key := raft.NewInmemStore(), []byte(raftutil.KeyCurrentTerm)
	guarded := raftutil.MonotonicTerm(store, func(err error) { fatal = err })
	for _, term := range []uint64{0, 2, 2, 5} {
		if err := guarded.SetUint64(key, term); err != nil || fatal != nil {
			t.Fatalf("term %d: error %v, fatal error %v", term, err, fatal)
		}
	}
	err := guarded.SetUint64(key, 4)
	if stored, _ := store.GetUint64(key); stored != 5 || err == nil || fatal == nil || !strings.Contains(fatal.Error(), "from 5 to 4") {
		t.Errorf("stored term %d, error %v, fatal error %v", stored, err, fatal)
	}
}

func TestFollowerWithBlockedDiskRespondsOnlyToItsLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openScripted(t)
		s.disk.Gate.Lock()
		entry := s.deliver(&raft.AppendEntriesRequest{RPCHeader: from("n2"), Term: 2, PrevLogEntry: 1, PrevLogTerm: 1, Entries: commandAt(2, 2)}, nil)
		time.Sleep(time.Second)
		own, older, newer := s.heartbeat("n2", 2), s.heartbeat("n3", 1), s.heartbeat("n3", 3)
		if len(own) == 0 || !accepted(<-own) || time.Since(s.LastContact()) != 0 {
			t.Errorf("its leader's heartbeat was not accepted at once; last contact %v ago", time.Since(s.LastContact()))
		}
		if len(entry)+len(older)+len(newer) > 0 {
			t.Error("the entry or a heartbeat of another term got a response before the write had finished")
		}
		s.disk.Gate.Unlock()
		if !accepted(Receive(t, entry)) || accepted(Receive(t, older)) || !accepted(Receive(t, newer)) || s.Raft().CurrentTerm() != 3 {
			t.Errorf("wrong responses after the write, in term %d", s.Raft().CurrentTerm())
		}
	})
}

// The node has an entry of term 2 at the index at which the leader of term 3 has committed another.
func TestCommitIndexDoesNotPassVerifiedEntries(t *testing.T) {
	for name, req := range map[string]raft.AppendEntriesRequest{
		"without entries":          {PrevLogEntry: 2, PrevLogTerm: 2},
		"with an entry it has":     {PrevLogEntry: 1, PrevLogTerm: 1, Entries: commandAt(2, 2)},
		"without a previous entry": {},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := openScripted(t)
			s.call(&raft.AppendEntriesRequest{
				RPCHeader: from("n2"), Term: 2, PrevLogEntry: 1, PrevLogTerm: 1, Entries: append(commandAt(2, 2), commandAt(3, 2)...),
			})
			req.RPCHeader, req.Term, req.LeaderCommitIndex = from("n3"), 3, 3
			verified := req.PrevLogEntry + uint64(len(req.Entries))
			if ok := accepted(s.call(&req)); !ok || s.Raft().CommitIndex() != verified || s.applied.Load() > 1 {
				t.Errorf("%s: accepted %v, applied %d commands, committed index %d; want index %d", name, ok, s.applied.Load(), s.Raft().CommitIndex(), verified)
			}
			s.call(&raft.AppendEntriesRequest{RPCHeader: from("n3"), Term: 3, PrevLogEntry: 2, PrevLogTerm: 2, Entries: commandAt(3, 3), LeaderCommitIndex: 3})
			if n := s.applied.Load(); n != 2 {
				t.Errorf("%s: applied %d commands once the log was repaired, want 2", name, n)
			}
		})
	}
}

// Raft's replication goroutine sleeps after a failure, and then builds a request from whatever the
// log contains.
func TestDeposedLeaderSendsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openScripted(t)
		s.elect()
		for start := time.Now(); time.Since(start) < scriptedTimeout/2; { // until the sleeps are long
			_, m := awaitSent[*raft.AppendEntriesRequest](s)
			m.response <- nil
		}
		s.call(&raft.AppendEntriesRequest{RPCHeader: from("n2"), Term: 3, PrevLogEntry: 1, PrevLogTerm: 1, Entries: commandAt(2, 3)})
		for len(s.transport.sent) > 0 {
			(<-s.transport.sent).response <- nil
		}
		time.Sleep(scriptedTimeout / 2)
		g := s.Guard()
		go func() {
			_ = g.AppendEntries("n3", "n3", &raft.AppendEntriesRequest{Term: 2}, &raft.AppendEntriesResponse{})
		}()
		go func() {
			_ = g.InstallSnapshot("n3", "n3", &raft.InstallSnapshotRequest{Term: 2}, &raft.InstallSnapshotResponse{}, nil)
		}()
		for synctest.Wait(); len(s.transport.sent) > 0; {
			t.Errorf("the former leader sent %+v", (<-s.transport.sent).request)
		}
	})
}

// A candidate that needs two of three votes learns of two more voters while its pre-vote is pending.
func TestCandidateIsNotElectedByOutdatedQuorum(t *testing.T) {
	for name, grow := range map[string]func(s *scripted, members []byte){
		"by a snapshot": func(s *scripted, members []byte) {
			Receive(s.t, s.deliver(&raft.InstallSnapshotRequest{
				RPCHeader: from("n2"), SnapshotVersion: 1, Term: 1, LastLogIndex: 9, LastLogTerm: 1, Configuration: members, ConfigurationIndex: 9, Size: 1,
			}, strings.NewReader("x")))
		},
		"by an entry after TimeoutNow": func(s *scripted, members []byte) {
			s.call(&raft.TimeoutNowRequest{RPCHeader: from("n2")})
			s.call(&raft.AppendEntriesRequest{
				RPCHeader: from("n2"), Term: 1, PrevLogEntry: 1, PrevLogTerm: 1,
				Entries: []*raft.Log{{Index: 2, Term: 1, Type: raft.LogConfiguration, Data: members}},
			})
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := openScripted(t)
			preVote, m := awaitSent[*raft.RequestPreVoteRequest](s)
			grow(s, raft.EncodeConfiguration(s.voters(5)))
			m.response <- &raft.RequestPreVoteResponse{Term: preVote.Term, Granted: true}
			s.grantVote("")
			if voters := len(s.Servers()); s.Raft().State() == raft.Leader && voters > 3 {
				t.Errorf("%s: the node leads with 2 of %d votes", name, voters)
			}
		})
	}
}

// Another node responds at a member's address.
func TestResponseOfAnotherServerDoesNotCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openScripted(t)
		s.call(&raft.TimeoutNowRequest{RPCHeader: from("n2")})
		if s.grantVote("other"); s.Raft().State() == raft.Leader {
			t.Fatal("its vote was counted")
		}
		s.grantVote("")
		acknowledge := func(as func(to raft.ServerID) string) {
			for {
				req, m := awaitSent[*raft.AppendEntriesRequest](s)
				m.response <- &raft.AppendEntriesResponse{RPCHeader: from(as(m.to)), Term: req.Term, Success: true}
				if synctest.Wait(); len(req.Entries) > 0 {
					return
				}
			}
		}
		if acknowledge(func(raft.ServerID) string { return "other" }); s.Raft().CommitIndex() != 0 {
			t.Fatal("its acknowledgement was counted")
		}
		if acknowledge(func(to raft.ServerID) string { return string(to) }); s.Raft().CommitIndex() != 2 {
			t.Errorf("the commit index is %d after a member's acknowledgement, want 2", s.Raft().CommitIndex())
		}
	})
}

// A stale snapshot arrives while a restarted node is still starting Raft.
func TestMessageDuringStartupIsGuarded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		responses := make(chan raft.RPCResponse, 1)
		s := openScripted(t, raft.RPC{RespChan: responses, Reader: strings.NewReader("x"), Command: &raft.InstallSnapshotRequest{
			RPCHeader: from("n2"), SnapshotVersion: 1, Term: 1, LastLogIndex: 1, LastLogTerm: 1, Size: 1,
			Configuration: raft.EncodeConfiguration(raft.Configuration{}),
		}})
		Receive(t, responses)
		if last, err := s.store.Log().LastIndex(); last != 1 || err != nil {
			t.Errorf("the log ends at %d (%v); the snapshot has replaced it", last, err)
		}
	})
}

// installSnapshot has n2, the leader of term 1, send a snapshot that ends at index.
func (s *scripted) installSnapshot(index uint64) {
	s.t.Helper()
	Receive(s.t, s.deliver(&raft.InstallSnapshotRequest{
		RPCHeader: from("n2"), SnapshotVersion: 1, Term: 1, LastLogIndex: index, LastLogTerm: 1,
		Configuration: raft.EncodeConfiguration(s.voters(3)), ConfigurationIndex: 1, Size: 1,
	}, strings.NewReader("x")))
}

// The leader's first request to a new follower arrives after a snapshot and later entries.
func TestDelayedFirstRequestDoesNotTruncateLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openScripted(t)
		s.installSnapshot(9)
		s.call(&raft.AppendEntriesRequest{RPCHeader: from("n2"), Term: 1, PrevLogEntry: 9, PrevLogTerm: 1, Entries: commandAt(10, 1)})
		s.call(&raft.AppendEntriesRequest{RPCHeader: from("n2"), Term: 1, Entries: entries(raft.LogCommand, 1, 3)})
		if last, err := s.store.Log().LastIndex(); last != 10 || err != nil {
			t.Errorf("the log ends at %d (%v), although entry 10 was acknowledged", last, err)
		}
	})
}

// The same request arrives right after the snapshot. Its entries would leave a gap in the log, which
// the store rejects when the next entry comes.
func TestDelayedFirstRequestStoresNothingBeforeSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openScripted(t)
		s.installSnapshot(9)
		s.call(&raft.AppendEntriesRequest{RPCHeader: from("n2"), Term: 1, Entries: entries(raft.LogCommand, 1, 3)})
		if last, err := s.store.Log().LastIndex(); last != 0 || err != nil {
			t.Errorf("the log ends at %d (%v), before the snapshot at 9", last, err)
		}
	})
}

// A compaction can remove a stored entry while Raft handles a request that repeats it. If Raft then
// found a phantom in its place, it would see a conflict, and truncate the log from there.
func TestStoredEntryIsNoPhantom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openScripted(t)
		s.installSnapshot(9)
		req := &raft.AppendEntriesRequest{RPCHeader: from("n2"), Term: 1, PrevLogEntry: 9, PrevLogTerm: 1, Entries: commandAt(10, 1)}
		s.call(req)
		if index := s.Guard().PhantomEntry(req); index != 0 {
			t.Errorf("entry %d is a phantom, although the log has it", index)
		}
	})
}
