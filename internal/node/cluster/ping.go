package cluster

import (
	"context"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// A link with a wrong MTU carries status requests, but loses the larger requests of clients. Such a
// request blocks its connection until the transport closes it as silent. The leader must then respond
// to a request of the same size before its status counts as a response.
//
// A call that is merely slow, or has timed out, causes no padding. Its connection is still carrying
// data, and padding would only take bandwidth from the clients.

const (
	// Larger than a jumbo frame.
	maxPadding = 10 << 10
	// No node has a handler for this topic, so every version responds without doing anything.
	paddingTopic = "padding"
)

// lostCall is a call to the leader of term whose connection broke before the response.
type lostCall struct {
	term uint64
	size int // of the request, in bytes
}

// recordLostCall remembers the largest lost call of the latest term.
func (c *Cluster) recordLostCall(call lostCall) {
	call.size = min(call.size, maxPadding)
	for {
		old := c.lostCall.Load()
		covered := old != nil && (old.term > call.term || old.term == call.term && old.size >= call.size)
		if covered || c.lostCall.CompareAndSwap(old, &call) {
			return
		}
	}
}

// PingLeader is like Hello, for the leader of term. It fails if requests as large as this node's
// own do not get through.
func (c *Cluster) PingLeader(ctx context.Context, addr string, term uint64) (*command.HelloResponse, error) {
	if lost := c.lostCall.Load(); lost != nil && lost.term == term {
		padding := &command.Message{Topic: paddingTopic, Body: make([]byte, lost.size)}
		if _, err := c.Call(ctx, addr, &command.PeerRequest{
			Op: &command.PeerRequest_Message{Message: padding},
		}); err != nil {
			return nil, err
		}
		c.lostCall.CompareAndSwap(lost, nil)
	}
	return c.Hello(ctx, addr)
}
