package raftutil_test

import (
	"fmt"
	"io"
	"log/slog"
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

const (
	scriptedTimeout = 10 * time.Second // the election timeout
	writeLatency    = 100 * time.Millisecond
)

// scripted is one engine whose peers, n2 and n3, are played by the test. It starts as a follower in
// term 1, with the configuration as its only entry.
type scripted struct {
	*raftutil.Engine
	t         *testing.T
	store     *storage.Store
	disk      *Log
	transport *scriptedTransport
	applied   atomic.Int64 // number of commands
	pipelines bool         // see withEachPath
}

// openScripted starts the engine. The early messages are already waiting when it does.
func openScripted(t *testing.T, early ...raft.RPC) *scripted {
	t.Helper()
	return openScriptedWith(t, scriptedTimeout, early...)
}

// openScriptedWith is like openScripted, with another election timeout.
func openScriptedWith(t *testing.T, timeout time.Duration, early ...raft.RPC) *scripted {
	t.Helper()
	fatal := func(err error) { t.Errorf("fatal error: %v", err) }
	disks := &Disks{VoteLatency: writeLatency}
	store, err := disks.Simulation().Open(storage.Options{Name: "n1", Fatal: fatal})
	if err != nil {
		t.Fatal(err)
	}
	_, inmem := raft.NewInmemTransport("n1")
	s := &scripted{t: t, store: store, disk: disks.Log("n1"), transport: &scriptedTransport{
		InmemTransport: inmem, in: make(chan raft.RPC, len(early)), sent: make(chan sent, 1000), done: make(chan struct{}),
	}}
	for _, rpc := range early {
		s.transport.in <- rpc
	}
	s.Engine = raftutil.New(raftutil.Options{
		Store: store, Durable: true, ElectionTimeout: timeout, CommitTimeout: time.Second,
		Logger: slog.New(slog.DiscardHandler), Fatal: fatal,
	})
	members := s.voters(3)
	if err := s.Start(countingFSM{&s.applied}, func(hclog.Logger) raft.Transport { return s.transport }, &members); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		close(s.transport.done)
		_ = s.Shutdown()
		_ = store.Close()
	})
	return s
}

// voters returns a configuration of the engine and its peers n2, n3, ….
func (s *scripted) voters(n int) raft.Configuration {
	servers := []raft.Server{{ID: raftutil.ServerID("n1", s.store.NodeID()), Address: "n1"}}
	for i := 2; i <= n; i++ {
		name := fmt.Sprint("n", i)
		servers = append(servers, raft.Server{ID: raft.ServerID(name), Address: raft.ServerAddress(name)})
	}
	return raft.Configuration{Servers: servers}
}

func from(peer string) raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(peer), Addr: []byte(peer)}
}

// deliver passes a request to the engine, and returns once it is handled or blocked.
func (s *scripted) deliver(request any, content io.Reader) <-chan raft.RPCResponse {
	responses := make(chan raft.RPCResponse, 1)
	s.transport.in <- raft.RPC{Command: request, Reader: content, RespChan: responses}
	synctest.Wait()
	return responses
}

// call passes a request to the engine and returns the response.
func (s *scripted) call(request any) raft.RPCResponse {
	s.t.Helper()
	defer synctest.Wait()
	return ReceiveWithin(s.t, 2*time.Minute, s.deliver(request, nil))
}

// heartbeat is like deliver, for the transport's heartbeat handler.
func (s *scripted) heartbeat(leader string, term uint64) <-chan raft.RPCResponse {
	responses := make(chan raft.RPCResponse, 1)
	go s.transport.heartbeat(raft.RPC{Command: &raft.AppendEntriesRequest{RPCHeader: from(leader), Term: term}, RespChan: responses})
	synctest.Wait()
	return responses
}

// awaitSent returns the next request of type R that the engine sends, and drops those before it.
func awaitSent[R any](s *scripted) (R, sent) {
	s.t.Helper()
	for {
		m := ReceiveWithin(s.t, 2*time.Minute, s.transport.sent)
		if request, ok := m.request.(R); ok {
			return request, m
		}
		m.response <- nil
	}
}

// grantsPreVote reports whether the engine would vote for a candidate with the newest log.
func (s *scripted) grantsPreVote(candidate string) bool {
	s.t.Helper()
	term := s.Term()
	req := &raft.RequestPreVoteRequest{RPCHeader: from(candidate), Term: term + 1, LastLogIndex: s.LastIndex(), LastLogTerm: term}
	resp, ok := s.call(req).Response.(*raft.RequestPreVoteResponse)
	return ok && resp.Granted
}

// grantVote responds to the next vote request in the name of voter or, if that is empty, of the
// server that it was sent to.
func (s *scripted) grantVote(voter string) {
	s.t.Helper()
	req, m := awaitSent[*raft.RequestVoteRequest](s)
	if voter == "" {
		voter = string(m.to)
	}
	m.response <- &raft.RequestVoteResponse{RPCHeader: from(voter), Term: req.Term, Granted: true}
	time.Sleep(2 * writeLatency) // until it has stored its own vote
}

// elect makes the engine the leader of the next term.
func (s *scripted) elect() {
	s.t.Helper()
	s.call(&raft.TimeoutNowRequest{RPCHeader: from("n2")})
	s.grantVote("")
	if state := s.Raft().State(); state != raft.Leader {
		s.t.Fatalf("the node is %v after its election", state)
	}
}

// sent is a request of the engine, which waits for a response. nil makes it fail.
type sent struct {
	to       raft.ServerID
	request  any
	response chan any
}

type scriptedTransport struct {
	*raft.InmemTransport
	in        chan raft.RPC
	sent      chan sent
	done      chan struct{}
	heartbeat func(raft.RPC)

	hasNoStreams bool // OpenStream finds no connection
}

func (t *scriptedTransport) Consumer() <-chan raft.RPC                 { return t.in }
func (t *scriptedTransport) SetHeartbeatHandler(handle func(raft.RPC)) { t.heartbeat = handle }

func (t *scriptedTransport) AppendEntries(to raft.ServerID, _ raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	return roundTrip(t, to, req, resp)
}

func (t *scriptedTransport) RequestVote(to raft.ServerID, _ raft.ServerAddress, req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	return roundTrip(t, to, req, resp)
}

func (t *scriptedTransport) RequestPreVote(to raft.ServerID, _ raft.ServerAddress, req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	return roundTrip(t, to, req, resp)
}

func (t *scriptedTransport) InstallSnapshot(to raft.ServerID, _ raft.ServerAddress, req *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, _ io.Reader) error {
	return roundTrip(t, to, req, resp)
}

func roundTrip[Request, Response any](t *scriptedTransport, to raft.ServerID, req *Request, resp *Response) error {
	m := sent{to: to, request: new(*req), response: make(chan any, 1)} // Raft reuses req
	t.sent <- m
	select {
	case r := <-m.response:
		if r, ok := r.(*Response); ok {
			*resp = *r
			return nil
		}
	case <-t.done:
	}
	return io.ErrUnexpectedEOF
}

// countingFSM counts commands. It accepts any snapshot, and takes none.
type countingFSM struct{ applied *atomic.Int64 }

func (f countingFSM) Apply(*raft.Log) any                 { return f.applied.Add(1) }
func (f countingFSM) Restore(io.ReadCloser) error         { return nil }
func (f countingFSM) Snapshot() (raft.FSMSnapshot, error) { return nil, raft.ErrNothingNewToSnapshot }
