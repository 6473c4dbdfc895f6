package netutil

import (
	"io"
	"net"
	"net/netip"
	"sync"
	"time"
)

const (
	minRejecting  = 8
	maxRejecting  = 64
	rejectTimeout = 2 * time.Second
)

// RejectFunc sends a protocol-specific error to a connection that exceeds a limit: the per-IP limit
// if perIPExceeded is true, and otherwise the total limit. The caller sets a deadline and closes
// the connection.
type RejectFunc func(nc net.Conn, perIPExceeded bool)

// MaxRejecting returns how many calls of a RejectFunc can be in progress. Further connections that
// exceed a limit are closed at once.
func (l *Limiter) MaxRejecting() int { return l.rejections.limit }

// rejections limits the connections that are being sent a rejection. A RejectFunc may serve an
// essential request, such as a health probe or a renewal, instead of rejecting it. One address may
// use only three quarters of the limit, so that it cannot crowd out such requests from others.
type rejections struct {
	limit int

	mu   sync.Mutex // guards the fields below
	open int
	byIP map[netip.Prefix]int
}

// newRejections returns the rejections for a Limiter with that total limit.
func newRejections(total int) *rejections {
	r := &rejections{limit: maxRejecting, byIP: make(map[netip.Prefix]int)}
	if total >= 0 { // These connections use file descriptors too, of which there may be few.
		r.limit = min(max(minRejecting, total/4), maxRejecting)
	}
	return r
}

// begin reports whether a connection can be sent a rejection. If so, the caller must call end.
func (r *rejections) begin(from netip.Prefix) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.open >= r.limit || (from.IsValid() && r.byIP[from] >= r.limit*3/4) {
		return false
	}
	r.open++
	r.byIP[from]++
	return true
}

func (r *rejections) end(from netip.Prefix) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.open--
	if r.byIP[from]--; r.byIP[from] == 0 {
		delete(r.byIP, from)
	}
}

// sendRejection sends a rejection and closes the connection. Closing a socket with unread data
// resets it and discards the response, so it first drains the connection for a moment. Only a few
// connections get this treatment at a time; the rest are closed at once.
func (l *limitedListener) sendRejection(conn net.Conn, from netip.Prefix, perIPExceeded bool) {
	if l.reject == nil || !l.limiter.rejections.begin(from) {
		_ = conn.Close()
		return
	}

	go func() {
		defer l.limiter.rejections.end(from)
		defer conn.Close()

		_ = conn.SetDeadline(time.Now().Add(rejectTimeout))
		l.reject(conn, perIPExceeded)
		if half, ok := conn.(interface{ CloseWrite() error }); ok {
			_ = half.CloseWrite()
		}
		_, _ = io.Copy(io.Discard, conn)
	}()
}
