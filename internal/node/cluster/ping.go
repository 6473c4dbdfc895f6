package cluster

import (
	"context"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// A link with a wrong MTU carries status requests, but loses the larger requests of clients. After
// a slow call, the leader must therefore respond to a request of the same size before its status
// counts as a response.

const (
	// Larger than a jumbo frame.
	maxPadding = 16 << 10
	// No node has a handler for this topic, so every version responds without doing anything.
	paddingTopic = "padding"
)

// slowCall is a call to the leader of term that got no prompt response.
type slowCall struct {
	term uint64
	size int // of the request, in bytes
}

// recordSlowCall remembers the largest slow call of the latest term.
func (c *Cluster) recordSlowCall(call slowCall) {
	call.size = min(call.size, maxPadding)
	for {
		old := c.slowCall.Load()
		covered := old != nil && (old.term > call.term || old.term == call.term && old.size >= call.size)
		if covered || c.slowCall.CompareAndSwap(old, &call) {
			return
		}
	}
}

// PingLeader is like Hello, for the leader of term. It fails if requests as large as this node's
// own do not get through.
func (c *Cluster) PingLeader(ctx context.Context, addr string, term uint64) (*command.HelloResponse, error) {
	if slow := c.slowCall.Load(); slow != nil && slow.term == term {
		padding := &command.Message{Topic: paddingTopic, Body: make([]byte, slow.size)}
		if _, err := c.Call(ctx, addr, &command.PeerRequest{Op: &command.PeerRequest_Message{Message: padding}}); err != nil {
			return nil, err
		}
		c.slowCall.CompareAndSwap(slow, nil)
	}
	return c.Hello(ctx, addr)
}
