package nodetest

import (
	"context"
	"errors"
	"io"
	"os"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/node/raftutil"
)

// OpenDistantCluster is like OpenCluster, with the given round trip between any two nodes. It returns
// when the nodes have measured that, and each has timed a write, so that its next writes overlap.
func OpenDistantCluster(t *testing.T, roundTrip time.Duration, sims ...*node.Simulation) *Cluster {
	network := NewNetwork()
	network.SetDistance(roundTrip)
	c := openClusterOn(t, network, sims)

	_, leader := c.Leader()
	for _, follower := range c.Followers() {
		c.await("the distance to be measured", func() bool {
			return leader.Engine.DistanceTo(follower.Cluster.ID()) > 0 && follower.Engine.DistanceTo(leader.Cluster.ID()) > 0
		})
	}
	for _, n := range append(c.Followers(), leader) {
		time.Sleep(2 * roundTrip) // until nothing is in flight
		MustPropose(t, n, command.FromRelease(&command.Release{Name: "unused", Key: Key("unused")}), locktable.NotHeld)
	}
	time.Sleep(3 * roundTrip)
	return c
}

// SetDistance delays each later request, and its response, by half of roundTrip.
func (w *Network) SetDistance(roundTrip time.Duration) { w.roundTrip.Store(int64(roundTrip)) }

func (w *Network) oneWay() time.Duration { return time.Duration(w.roundTrip.Load()) / 2 }

// travel waits while a message is on its way.
func (w *Network) travel(ctx context.Context) error {
	delay := w.oneWay()
	if delay == 0 {
		return nil
	}
	select {
	case <-time.After(delay):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// exchange calls deliver when a request has arrived, and returns when its response has.
func (w *Network) exchange(deliver func() error) error {
	time.Sleep(w.oneWay())
	err := deliver()
	time.Sleep(w.oneWay())
	return err
}

// An AppendInterceptor stands between a leader and its followers. deliver passes req to the follower and
// sets resp. The interceptor's error is the error of the request.
type AppendInterceptor func(to string, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse, deliver func() error) error

// InterceptAppends passes every later AppendEntries request through f, which may be nil.
func (w *Network) InterceptAppends(f AppendInterceptor) { w.update(func() { w.interceptAppends = f }) }

// raftTransport adds the network's distance, and streams, to an in-memory transport.
type raftTransport struct {
	*raft.InmemTransport
	net *Network
}

func (r raftTransport) AppendEntries(id raft.ServerID, to raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	return r.net.exchange(func() error { return r.deliverAppend(id, to, req, resp) })
}

func (r raftTransport) deliverAppend(id raft.ServerID, to raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	r.net.mu.Lock()
	intercept := r.net.interceptAppends
	r.net.mu.Unlock()

	deliver := func() error { return r.InmemTransport.AppendEntries(id, to, req, resp) }
	if intercept == nil {
		return deliver()
	}
	return intercept(string(to), req, resp, deliver)
}

func (r raftTransport) RequestPreVote(id raft.ServerID, to raft.ServerAddress, req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	return r.net.exchange(func() error { return r.InmemTransport.RequestPreVote(id, to, req, resp) })
}

func (r raftTransport) RequestVote(id raft.ServerID, to raft.ServerAddress, req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	return r.net.exchange(func() error { return r.InmemTransport.RequestVote(id, to, req, resp) })
}

func (r raftTransport) TimeoutNow(id raft.ServerID, to raft.ServerAddress, req *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return r.net.exchange(func() error { return r.InmemTransport.TimeoutNow(id, to, req, resp) })
}

func (r raftTransport) InstallSnapshot(id raft.ServerID, to raft.ServerAddress, req *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	return r.net.exchange(func() error { return r.InmemTransport.InstallSnapshot(id, to, req, resp, data) })
}

// OpenStream implements raftutil.Streamer.
func (r raftTransport) OpenStream(to raft.ServerAddress) raftutil.Stream {
	const capacity = 1000 // more than a leader has in flight
	s := &stream{net: r.net, requests: make(chan *streamed, capacity), responses: make(chan *streamed, capacity)}
	go func() {
		var broken error // like a connection, the stream delivers nothing after a failure
		for m := range s.requests {
			<-m.arrived
			if broken == nil {
				broken = r.deliverAppend("", to, m.req, &m.resp)
			}
			m.err = broken
			time.AfterFunc(r.net.oneWay(), func() { close(m.returned) })
		}
	}()
	return s
}

// stream delivers requests in order, and one at a time.
type stream struct {
	net       *Network
	requests  chan *streamed
	responses chan *streamed // in the same order, but they may not have returned yet
}

// streamed is a request in a stream.
type streamed struct {
	req      *raft.AppendEntriesRequest
	arrived  chan struct{} // closed when the follower can read req
	returned chan struct{} // closed when the leader can read resp and err
	resp     raft.AppendEntriesResponse
	err      error
}

func (s *stream) Send(req *raft.AppendEntriesRequest) error {
	m := &streamed{req: req, arrived: make(chan struct{}), returned: make(chan struct{})}
	time.AfterFunc(s.net.oneWay(), func() { close(m.arrived) })
	select {
	case s.responses <- m:
	default:
		return errors.New("too many requests are in flight")
	}
	s.requests <- m
	return nil
}

func (s *stream) Receive(resp *raft.AppendEntriesResponse, deadline time.Time) error {
	m := <-s.responses
	select {
	case <-m.returned:
		*resp = m.resp
		return m.err
	case <-time.After(time.Until(deadline)):
		return os.ErrDeadlineExceeded
	}
}

func (s *stream) Close() error {
	close(s.requests)
	return nil
}
