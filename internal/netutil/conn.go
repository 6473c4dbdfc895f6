// Package netutil knows the connections of clients below all protocols: whether anybody is still there.
//
// A client that hangs up while it waits must leave the queue. Nobody reads from its connection while its request is handled, and whoever
// reads ahead sees no end behind what the client has sent already: a late line end, a pipelined request. So the system is asked for the end
// of the connection, below TLS and whatever has been read.
package netutil

import (
	"net"
	"syscall"
	"time"
)

// How long, in steps, a reset is waited for after an answer to a client that seems gone.
const (
	resetCheck  = 5 * time.Millisecond
	resetChecks = 20
)

// Raw returns the descriptor of a connection, below TLS; nil if it has none.
func Raw(nc net.Conn) syscall.RawConn {
	if above, ok := nc.(interface{ NetConn() net.Conn }); ok {
		nc = above.NetConn()
	}
	c, ok := nc.(syscall.Conn)
	if !ok {
		return nil
	}
	raw, err := c.SyscallConn()
	if err != nil {
		return nil
	}
	return raw
}

// TurnedAway tells whether the answer to a client that has ended its sending half, or its connection, was turned away. The
// system of a client that is gone answers with a reset, for which TurnedAway waits a moment. Where the system does not tell, it was.
func TurnedAway(raw syscall.RawConn) bool {
	if raw == nil || !SeesHangups {
		return true
	}
	t := time.NewTicker(resetCheck)
	defer t.Stop()
	for range resetChecks {
		if wasReset(raw) {
			return true
		}
		<-t.C
	}
	return wasReset(raw)
}
