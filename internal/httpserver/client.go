package httpserver

import (
	"context"
	"errors"
	"net"
	"net/http"
	"syscall"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/auth"
	"github.com/doubledutch-lock/doubledutch/internal/netutil"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// A call is the desk's Client for HTTP. net/http reads ahead only up to the first byte: after a late line end or a pipelined request it
// sees no end of the connection. So, as long as a request waits, package conn watches for it.

type connKey struct{}

// withConn lets the requests of a connection find it.
func withConn(ctx context.Context, nc net.Conn) context.Context {
	if raw := netutil.Raw(nc); raw != nil {
		return context.WithValue(ctx, connKey{}, raw)
	}
	return ctx
}

// http1Conn returns the connection of an HTTP/1 request; nil for HTTP/2, which tells the ends of its requests apart, and for connections
// that the system does not know.
func http1Conn(r *http.Request) syscall.RawConn {
	if r.ProtoMajor != 1 {
		return nil
	}
	raw, _ := r.Context().Value(connKey{}).(syscall.RawConn)
	return raw
}

// Caller is who asks, as far as authenticate has found out.
func (c *Call) Caller() auth.Caller { return c.caller }

// Context is the context of what does not wait: it goes on when the connection ends, since that may be the end of its sending half
// only, as `nc -N` does it.
func (c *Call) Context() context.Context {
	ctx := c.R.Context()
	if ctx.Done() == nil {
		return ctx // as for all plain requests
	}
	return context.WithoutCancel(ctx)
}

// Wait begins a wait, which the client ends by hanging up.
func (c *Call) Wait() (ctx context.Context, end func()) {
	// The WriteTimeout counts from the request, and HTTP/2 would reset the stream at it. The ReadTimeout is no danger: it ends
	// with the body.
	_ = http.NewResponseController(c.W).SetWriteDeadline(time.Time{})
	ctx = c.R.Context()
	from := http1Conn(c.R)
	if from == nil {
		return ctx, c.ExtendWriteDeadline
	}
	ctx, cancel := context.WithCancel(ctx)
	watch := netutil.Watch(from, cancel)
	return ctx, func() {
		netutil.Forget(from, watch)
		cancel()
		c.ExtendWriteDeadline()
	}
}

// Deadline gives the answer, or its next piece, its time.
func (c *Call) ExtendWriteDeadline() {
	_ = http.NewResponseController(c.W).SetWriteDeadline(time.Now().Add(DeliverTimeout))
}

// Disconnected tells whether the client of an HTTP/1 request has hung up by now, or ended its sending half.
func (c *Call) Disconnected() bool {
	from := http1Conn(c.R)
	return c.R.Context().Err() != nil || from != nil && netutil.SeesHangups && netutil.HungUp(from)
}

// MayHaveReceived tells whether the answer may have got to the client.
func (c *Call) MayHaveReceived(left bool) bool {
	if !left && c.R.Context().Err() == nil {
		return true
	}
	from := http1Conn(c.R)
	return from != nil && !netutil.Undelivered(from)
}

// Deliver answers 200 to a grant by d, and hands the answer to the kernel. If that fails, the desk takes the grant back.
func (c *Call) Deliver(d *service.Service, a service.Queued, p service.Policy, contentType []string) {
	d.Deliver(c, a, p, func() error { return c.send(http.StatusOK, contentType, c.Buf) })
}

// DeliverPosition is Deliver for an answer about a place in a queue.
func (c *Call) DeliverPosition(d *service.Service, a service.Queued, p service.Policy, status int) {
	d.DeliverPosition(c, a, p, func() error { return c.send(status, JSONType, c.Buf) })
}

// send writes an answer and hands it to the kernel.
func (c *Call) send(status int, contentType []string, body []byte) error {
	if err := c.Respond(status, contentType, body); err != nil {
		return err
	}
	return Flush(c.W)
}

// Flush hands what was written to the kernel.
func Flush(w http.ResponseWriter) error {
	if f, ok := w.(interface{ FlushError() error }); ok {
		return f.FlushError()
	}
	if err := http.NewResponseController(w).Flush(); !errors.Is(err, http.ErrNotSupported) {
		return err
	}
	return nil
}

// parker is an answer that can be made later, by another goroutine.
type parker interface {
	// Park ends the handling of the request. begin has its argument called, once and in a goroutine of its own, when answer is to be called.
	Park(begin func(func()), answer func())
}

// CanPark implements service.ParkingClient.
func (c *Call) CanPark() bool { return c.canPark }

// Park suspends the call until the wait ends, and then calls resume, which finishes the request as
// a handler would. After calling Park, the handler must return nil immediately.
func (c *Call) Park(wait *service.Parked, resume func() error) { c.parked, c.resume = wait, resume }

// park leaves the call to its wait.
func (h *Handler) park(c *Call, frontend *Frontend, start time.Time) {
	c.Buf = nil
	c.W.(parker).Park(c.parked.Wake, func() {
		defer h.recoverPanic(c, frontend, start)
		if err := c.resume(); err != nil {
			h.writeError(c, frontend, err)
		}
		h.done(c, start)
		c.free()
	})
}
