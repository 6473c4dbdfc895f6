package service

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/auth"
	"github.com/doubledutch-lock/doubledutch/internal/netutil"
)

// Conn is the connection of a client whose protocol is not HTTP, and the Client for all its requests. The door reads and writes it like
// any net.Conn, from one goroutine or from several. While requests wait in queues, the desk notices when the client hangs up, and
// what the client has sent meanwhile stays there for the next Read. A client that says nothing within a minute of connecting, or of starting
// TLS, is given up; after that it may be silent as long as the door lets it.
type Conn struct {
	net.Conn
	// TLS is for protocols that begin in clear: what StartTLS uses. Nil: the server has no certificate, or the connection is encrypted already.
	TLS *tls.Config
	// Count, if it is not nil, is told of each answer.
	Count func(request, outcome string, took time.Duration)
	// Interrupted, if it is not nil, is asked when a wait begins. If it returns true, the wait ends at once, as by Interrupt. So an order to end a
	// request also reaches one that does not wait yet.
	Interrupted func() bool

	base    net.Conn        // below TLS; never changes
	raw     syscall.RawConn // nil: there is nothing to ask the system for
	ctx     context.Context // ends when the client is known to have gone
	gone    context.CancelFunc
	stopped atomic.Bool
	caller  atomic.Pointer[auth.Caller]

	reading sync.Mutex // guards what follows, and is held by whoever reads
	ahead   []byte     // at most a byte, which was read during a wait
	spoke   bool       // the client has, since it had to

	waiting   sync.Mutex // guards what follows
	waits     int
	watch     uint64          // while there are waits
	round     context.Context // ends with the present waits
	interrupt context.CancelFunc
}

// NewConn returns the Conn for a connection that a listener has accepted. Whoever has accepted that closes the Conn.
func NewConn(nc net.Conn) *Conn {
	c := &Conn{Conn: nc, base: nc, raw: netutil.Raw(nc)}
	if above, ok := nc.(interface{ NetConn() net.Conn }); ok {
		c.base = above.NetConn()
	}
	if !netutil.SeesHangups {
		c.raw = nil
	}
	c.ctx, c.gone = context.WithCancel(context.Background())
	_ = c.SetReadDeadline(time.Now().Add(firstRequestTimeout))
	return c
}

// StartTLS has all that follows encrypted. The door calls it between two requests, when it has read nothing beyond the first.
func (c *Conn) StartTLS() {
	c.reading.Lock()
	defer c.reading.Unlock()
	c.Conn, c.TLS, c.spoke = tls.Server(c.Conn, c.TLS), nil, false
	_ = c.SetReadDeadline(time.Now().Add(firstRequestTimeout))
}

// Observe counts a request that came at start, and was answered with err or, if that is nil, with success. request is one of the door's own
// words, never one of the client's.
func (c *Conn) Observe(request string, start time.Time, err error) {
	if c.Count == nil {
		return
	}
	outcome := "ok"
	if errors.Is(err, apierr.ErrGone) {
		outcome = "gone"
	} else if err != nil {
		outcome = string(apierr.From(err).Code)
	}
	c.Count(request, outcome, time.Since(start))
}

// Read reads what the client has sent. An error other than a deadline that has passed means that the client has gone, or that the server
// stops: then the door returns.
func (c *Conn) Read(p []byte) (int, error) {
	c.reading.Lock()
	defer c.reading.Unlock()
	if c.stopped.Load() {
		return 0, net.ErrClosed
	}
	if len(c.ahead) > 0 && len(p) > 0 {
		n := copy(p, c.ahead)
		c.ahead = c.ahead[n:]
		return n, nil
	}
	n, err := c.Conn.Read(p)
	switch {
	case n > 0 && !c.spoke:
		c.spoke = true
		_ = c.SetReadDeadline(time.Time{})
	case c.stopped.Load() && n == 0:
		return 0, net.ErrClosed
	case err != nil && !errors.Is(err, os.ErrDeadlineExceeded):
		c.gone()
	}
	return n, err
}

// Stop lets the door finish the request that it is at, and has the next Read fail.
func (c *Conn) Stop() {
	c.stopped.Store(true)
	_ = c.base.SetReadDeadline(past)
}

// past wakes whoever reads.
var past = time.Unix(1, 0)

// SetReadDeadline is that of net.Conn.
func (c *Conn) SetReadDeadline(t time.Time) error {
	err := c.base.SetReadDeadline(t)
	if c.stopped.Load() {
		return c.base.SetReadDeadline(past)
	}
	return err
}

// SetDeadline is that of net.Conn.
func (c *Conn) SetDeadline(t time.Time) error {
	return errors.Join(c.base.SetWriteDeadline(t), c.SetReadDeadline(t))
}

// Close closes the connection and ends what waits for it.
func (c *Conn) Close() error {
	c.gone()
	return c.Conn.Close()
}

// Abort closes the connection at once, below TLS: a farewell would wait for a client that does not read.
func (c *Conn) Abort() {
	c.gone()
	_ = c.base.Close()
}

// SetCaller notes who the client is, once it has logged in. It is called before the requests that need it.
func (c *Conn) SetCaller(caller auth.Caller) { c.caller.Store(&caller) }

// Caller is whom SetCaller named.
func (c *Conn) Caller() auth.Caller {
	if caller := c.caller.Load(); caller != nil {
		return *caller
	}
	return auth.Caller{}
}

// Context never ends: a client that has ended its sending half still reads the answers to what it has sent.
func (c *Conn) Context() context.Context { return context.Background() }

// Wait begins a wait, which the client ends by hanging up. Where the system does not tell of that, Wait reads ahead for it: then the end
// is seen up to the next byte that the client sends, and the deadline for reading is none after the wait.
func (c *Conn) Wait() (ctx context.Context, end func()) {
	ctx, cancel := c.wait()
	if c.raw != nil {
		c.addWaits(1)
		return ctx, func() {
			c.addWaits(-1)
			cancel()
		}
	}
	if !c.reading.TryLock() { // the door reads, and will see the end
		return ctx, cancel
	}
	over := make(chan struct{})
	go func() {
		defer close(over)
		defer c.reading.Unlock()
		c.readAhead()
	}()
	return ctx, func() {
		_ = c.base.SetReadDeadline(past)
		<-over
		_ = c.SetReadDeadline(time.Time{})
		cancel()
	}
}

// Interrupt ends the present waits of the client's requests, which then return ErrGone. The connection goes on. It may be called from any
// goroutine.
func (c *Conn) Interrupt() {
	c.waiting.Lock()
	defer c.waiting.Unlock()
	if c.interrupt != nil {
		c.interrupt()
		c.round, c.interrupt = nil, nil
	}
}

// wait returns a context for one wait.
func (c *Conn) wait() (context.Context, context.CancelFunc) {
	c.waiting.Lock()
	defer c.waiting.Unlock()
	if c.round == nil {
		c.round, c.interrupt = context.WithCancel(c.ctx)
	}
	ctx, cancel := context.WithCancel(c.round)
	if c.Interrupted != nil && c.Interrupted() {
		cancel()
	}
	return ctx, cancel
}

// addWaits counts the requests that wait. As long as there are any, the connection is watched.
func (c *Conn) addWaits(change int) {
	c.waiting.Lock()
	defer c.waiting.Unlock()
	c.waits += change
	switch {
	case c.waits == 0:
		netutil.Forget(c.raw, c.watch)
	case c.waits == 1 && change > 0:
		c.watch = netutil.Watch(c.raw, c.gone)
	}
}

func (c *Conn) readAhead() {
	if len(c.ahead) > 0 || c.stopped.Load() {
		return
	}
	b := make([]byte, 1)
	n, err := c.Conn.Read(b)
	c.ahead = b[:n]
	if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
		c.gone()
	}
}

// Disconnected tells whether the client has hung up by now, or ended its sending half.
func (c *Conn) Disconnected() bool {
	return c.ctx.Err() != nil || c.raw != nil && netutil.HungUp(c.raw)
}

// MayHaveReceived tells whether an answer that was written may have got to the client.
func (c *Conn) MayHaveReceived(left bool) bool {
	return !left && c.ctx.Err() == nil || !netutil.Undelivered(c.raw)
}
