package peer

import (
	"context"
	"net"
	"time"
)

// A session is the calling side of a connection.
type session struct {
	*wire
	addr     string
	kind     Kind
	inFlight *semaphore

	// Guarded by wire.mu:
	calls   map[uint64]*call
	spare   []*call // free list; not a sync.Pool, because channels must not leave a synctest bubble
	lastID  uint64
	used    time.Time // when a call was last in flight
	retired bool      // close once all calls have finished
}

// A call is a request in flight. Its channel buffers the single outcome.
type call struct {
	outcome chan outcome
	sent    bool // the writer has taken the request; guarded by wire.mu
	dropped bool // canceled before it was sent; guarded by wire.mu
}

type outcome struct {
	response []byte
	err      error
}

func newSession(addr string, c *conn, kind Kind) *session {
	if t, ok := c.raw.(*net.TCPConn); ok {
		// Discard unsent data on close. After the session fails, its calls may be retried on a new
		// connection, and the original requests must not arrive after the retries.
		_ = t.SetLinger(0)
	}
	s := &session{
		wire: newWire(c), addr: addr, kind: kind, inFlight: newSemaphore(connCalls, connBytes),
		calls: map[uint64]*call{}, used: time.Now(),
	}
	s.onTake = s.takeLocked
	s.onHeartbeat = s.endIdle
	return s
}

func (s *session) failed() bool {
	select {
	case <-s.done:
		return true
	default:
		return false
	}
}

// call sends request and waits for the outcome. It returns errRetired if the session ended before
// the request was queued.
func (s *session) call(ctx context.Context, request []byte) ([]byte, error) {
	if err := s.inFlight.acquire(ctx, len(request)); err != nil {
		return nil, unreachable(s.addr, err)
	}
	defer s.inFlight.release(len(request))
	c, id := s.begin(request)
	if c == nil {
		return nil, errRetired
	}
	var o outcome
	select {
	case o = <-c.outcome:
	case <-ctx.Done():
		if !s.abandon(id) {
			o = <-c.outcome // the outcome has just arrived
			break
		}
		if c.sent {
			return nil, broken(s.addr, cause(ctx))
		}
		return nil, unreachable(s.addr, cause(ctx))
	}
	s.reuse(c)
	return o.response, o.err
}

// begin queues the request. It returns nil if the session has ended.
func (s *session) begin(request []byte) (c *call, id uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.retired || s.err != nil {
		return nil, 0
	}
	if n := len(s.spare); n > 0 {
		c, s.spare = s.spare[n-1], s.spare[:n-1]
	} else {
		c = &call{outcome: make(chan outcome, 1)}
	}
	s.lastID++
	s.calls[s.lastID] = c
	s.used = time.Now()
	s.sendLocked(frame{kind: frameRequest, id: s.lastID, payload: request, call: c})
	return c, s.lastID
}

func (s *session) reuse(c *call) {
	s.mu.Lock()
	defer s.mu.Unlock()
	*c = call{outcome: c.outcome}
	s.spare = append(s.spare, c)
}

// takeLocked is called when the writer takes a frame, and reports whether to write it. From then
// on, the request may be delivered.
func (s *session) takeLocked(f *frame) bool {
	if f.call == nil {
		return true
	}
	if f.call.dropped {
		return false
	}
	f.call.sent = true
	return true
}

// abandon cancels call id. It returns false if the call already has an outcome. An abandoned call
// is not reused, because the writer may still refer to it.
func (s *session) abandon(id uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.calls[id]
	if c == nil {
		return false
	}
	delete(s.calls, id)
	if c.sent {
		s.sendLocked(frame{kind: frameCancel, id: id})
	} else {
		c.dropped = true
	}
	return true
}

// read dispatches responses to their callers until the session ends.
func (s *session) read() {
	for {
		f, size, err := s.readHead()
		if err == nil && f.kind != frameResponse && f.kind != frameFailure {
			err = errFrame
		}
		var payload []byte
		if err == nil {
			payload, err = s.readPayload(size)
		}
		if err != nil {
			s.end(err)
			return
		}
		o := outcome{response: payload}
		if f.kind == frameFailure {
			o = outcome{err: &RemoteError{Text: sanitize(string(payload))}}
		}
		s.deliver(f.id, o)
	}
}

// deliver passes an outcome to call id, unless that call was abandoned.
func (s *session) deliver(id uint64, o outcome) {
	s.mu.Lock()
	c := s.calls[id]
	delete(s.calls, id)
	s.mu.Unlock()
	if c != nil {
		c.outcome <- o
	}
}

// end fails the session and all of its pending calls. The reader calls it as soon as the wire
// fails.
func (s *session) end(err error) {
	s.fail(err)
	err = s.failure() // report the first error
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, c := range s.calls {
		delete(s.calls, id)
		if c.sent {
			c.outcome <- outcome{err: broken(s.addr, err)}
		} else {
			c.outcome <- outcome{err: unreachable(s.addr, err)}
		}
	}
}

// retire makes the session close once its calls have finished.
func (s *session) retire() {
	s.mu.Lock()
	s.retired = true
	s.mu.Unlock()
}

// endIdle closes the session if it has no calls and is retired or has timed out. It runs with every
// heartbeat.
func (s *session) endIdle() {
	s.mu.Lock()
	if len(s.calls) > 0 {
		s.used = time.Now()
	}
	idle := len(s.calls) == 0 && (s.retired || time.Since(s.used) > idleTimeout)
	s.mu.Unlock()
	if idle {
		s.fail(errIdle)
	}
}
