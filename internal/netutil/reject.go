package netutil

import (
	"io"
	"net"
	"time"
)

const (
	minRejecting  = 8
	maxRejecting  = 64
	rejectTimeout = 2 * time.Second
)

// MaxRejecting returns how many calls of a RejectFunc can be in progress. Further connections that
// exceed a limit are closed at once.
func (l *Limiter) MaxRejecting() int { return cap(l.rejecting) }

// RejectFunc sends a protocol-specific error to a connection that exceeds a limit: the per-IP limit
// if perIPExceeded is true, and otherwise the total limit. The caller sets a deadline and closes
// the connection.
type RejectFunc func(nc net.Conn, perIPExceeded bool)

// sendRejection sends a rejection and closes the connection. Closing a socket with unread data
// resets it and discards the response, so it first drains the connection for a moment. Only a few
// connections get this treatment at a time; the rest are closed at once.
func (l *limitedListener) sendRejection(conn net.Conn, perIPExceeded bool) {
	if l.reject == nil {
		_ = conn.Close()
		return
	}
	select {
	case l.limiter.rejecting <- struct{}{}:
	default:
		_ = conn.Close()
		return
	}
	go func() {
		defer func() { <-l.limiter.rejecting }()
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(rejectTimeout))
		l.reject(conn, perIPExceeded)
		if half, ok := conn.(interface{ CloseWrite() error }); ok {
			_ = half.CloseWrite()
		}
		_, _ = io.Copy(io.Discard, conn)
	}()
}
