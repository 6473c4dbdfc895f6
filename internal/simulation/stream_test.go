package simulation

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/doubledutch-lock/doubledutch/internal/node/raftutil"
)

// More than a pipeline has in flight.
const streamCapacity = 128

// stream implements raftutil.Stream. It carries requests over the distance in order. At the follower,
// those that have piled up are merged, as by the real transport, and then meet the network's faults.
type stream struct {
	from    *endpoint
	to      raft.ServerAddress
	latency time.Duration

	arriving  chan *streamed // to serve
	receiving chan *streamed // to Receive
}

// streamed is a request in a stream.
type streamed struct {
	req     *raft.AppendEntriesRequest
	arrival time.Time

	served   chan struct{} // closed when all below are set
	resp     raft.AppendEntriesResponse
	err      error
	returned time.Time // when the response arrives
}

var _ raftutil.Streamer = (*endpoint)(nil)

// OpenStream implements raftutil.Streamer.
func (e *endpoint) OpenStream(to raft.ServerAddress) raftutil.Stream {
	s := &stream{
		from:      e,
		to:        to,
		latency:   e.net.world.latency(e.addr, string(to)),
		arriving:  make(chan *streamed, streamCapacity),
		receiving: make(chan *streamed, streamCapacity),
	}
	go s.serve()
	return s
}

func (s *stream) Send(req *raft.AppendEntriesRequest) error {
	if err := s.from.net.world.sending(s.from.process, req); err != nil {
		return err
	}

	s.from.net.count.add("pipelined requests", 1)
	sent := &streamed{req: s.from.copyAppend(req), arrival: time.Now().Add(s.latency), served: make(chan struct{})}
	s.arriving <- sent
	s.receiving <- sent
	return nil
}

func (s *stream) Receive(resp *raft.AppendEntriesResponse, deadline time.Time) error {
	sent := <-s.receiving
	select {
	case <-sent.served:
	case <-time.After(time.Until(deadline)):
		return errLost
	}

	time.Sleep(time.Until(sent.returned))
	if err := s.from.process.awaitRunning(nil); err != nil {
		return err
	}
	*resp = sent.resp
	return sent.err
}

func (s *stream) Close() error {
	close(s.arriving)
	return nil
}

// serve passes the requests to the follower as they arrive, until the stream is closed.
func (s *stream) serve() {
	farEnd := &endpoint{net: s.from.net, process: s.from.process, addr: s.from.addr, isFarEnd: true}
	for next := <-s.arriving; next != nil; {
		time.Sleep(time.Until(next.arrival))
		var group []*streamed
		var merged raft.AppendEntriesRequest
		merged, group, next = s.merge(next)

		var resp raft.AppendEntriesResponse
		err := farEnd.AppendEntries("", s.to, &merged, &resp)
		for _, sent := range group {
			sent.resp, sent.err = resp, err
			sent.returned = time.Now().Add(s.latency)
			close(sent.served)
		}

		if next == nil {
			next = <-s.arriving
		}
	}
}

// merge returns one request for first and for those that have arrived behind it and continue it. If it
// has taken a further request from the stream, that is next.
func (s *stream) merge(first *streamed) (merged raft.AppendEntriesRequest, group []*streamed, next *streamed) {
	merged = *first.req
	merged.Entries = slices.Clone(merged.Entries)
	group = []*streamed{first}
	for len(s.arriving) > 0 {
		next = <-s.arriving
		if time.Now().Before(next.arrival) || !raftutil.Merge(&merged, next.req) {
			return merged, group, next
		}
		s.from.net.count.add("merged requests", 1)
		group = append(group, next)
	}
	return merged, group, nil
}
