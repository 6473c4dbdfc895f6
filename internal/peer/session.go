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
	inFlight *capacity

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

func newSession(addr string, conn *conn, kind Kind) *session {
	if tcpConn, ok := conn.raw.(*net.TCPConn); ok {
		// Discard unsent data on close. After the session fails, its calls may be retried on a new
		// connection, and this makes it less likely that the original requests arrive after them.
		_ = tcpConn.SetLinger(0)
	}

	s := &session{
		wire:     newWire(conn),
		addr:     addr,
		kind:     kind,
		inFlight: newCapacity(connCalls, connBytes),
		calls:    map[uint64]*call{},
		used:     time.Now(),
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

	pending, id := s.begin(request)
	if pending == nil {
		return nil, errRetired
	}

	var result outcome
	select {
	case result = <-pending.outcome:
	case <-ctx.Done():
		if !s.abandon(id) {
			result = <-pending.outcome // the outcome has just arrived
			break
		}
		if pending.sent {
			return nil, broken(s.addr, cause(ctx))
		}
		return nil, unreachable(s.addr, cause(ctx))
	}

	s.reuse(pending)
	return result.response, result.err
}

// begin queues the request. It returns nil if the session has ended.
func (s *session) begin(request []byte) (pending *call, id uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.retired || s.err != nil {
		return nil, 0
	}

	if n := len(s.spare); n > 0 {
		pending, s.spare = s.spare[n-1], s.spare[:n-1]
	} else {
		pending = &call{outcome: make(chan outcome, 1)}
	}

	s.lastID++
	s.calls[s.lastID] = pending
	s.used = time.Now()
	s.sendLocked(frame{kind: frameRequest, id: s.lastID, payload: request, call: pending})
	return pending, s.lastID
}

func (s *session) reuse(pending *call) {
	s.mu.Lock()
	defer s.mu.Unlock()
	*pending = call{outcome: pending.outcome}
	s.spare = append(s.spare, pending)
}

// takeLocked is called when the writer takes a frame, and reports whether to write it. From then
// on, the request may be delivered.
func (s *session) takeLocked(msg *frame) bool {
	if msg.call == nil {
		return true
	}
	if msg.call.dropped {
		return false
	}
	msg.call.sent = true
	return true
}

// abandon cancels call id. It returns false if the call already has an outcome. An abandoned call
// is not reused, because the writer may still refer to it.
func (s *session) abandon(id uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	pending := s.calls[id]
	if pending == nil {
		return false
	}

	delete(s.calls, id)
	if pending.sent {
		s.sendLocked(frame{kind: frameCancel, id: id})
	} else {
		pending.dropped = true
	}
	return true
}

// read dispatches responses to their callers until the session ends.
func (s *session) read() {
	for {
		msg, size, err := s.readHead()
		if err == nil && msg.kind != frameResponse && msg.kind != frameFailure {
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

		result := outcome{response: payload}
		if msg.kind == frameFailure {
			result = outcome{err: &RemoteError{Text: sanitize(string(payload))}}
		}
		s.deliver(msg.id, result)
	}
}

// deliver passes an outcome to call id, unless that call was abandoned.
func (s *session) deliver(id uint64, result outcome) {
	s.mu.Lock()
	pending := s.calls[id]
	delete(s.calls, id)
	s.mu.Unlock()
	if pending != nil {
		pending.outcome <- result
	}
}

// end fails the session and all of its pending calls. The reader calls it as soon as the wire
// fails.
func (s *session) end(err error) {
	s.fail(err)
	err = s.failure() // report the first error

	s.mu.Lock()
	defer s.mu.Unlock()
	for id, pending := range s.calls {
		delete(s.calls, id)
		if pending.sent {
			pending.outcome <- outcome{err: broken(s.addr, err)}
		} else {
			pending.outcome <- outcome{err: unreachable(s.addr, err)}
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
