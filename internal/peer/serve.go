package peer

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
)

// A serverConn serves the calls that arrive on one connection.
type serverConn struct {
	*wire
	p        *Peer
	inFlight *semaphore // limits this connection's calls
	ctx      context.Context
	wg       sync.WaitGroup // the writer and the calls being handled

	cancels map[uint64]context.CancelFunc // by call ID; guarded by wire.mu
}

var errDisconnected = errors.New("the caller disconnected")

// serve handles calls until the connection closes.
func (p *Peer) serve(c *conn) {
	ctx, cancel := context.WithCancelCause(p.ctx)
	defer cancel(nil)
	s := &serverConn{
		wire: newWire(c), p: p, inFlight: newSemaphore(connCalls, connBytes), ctx: ctx,
		cancels: map[uint64]context.CancelFunc{},
	}
	s.onWritten = s.release
	s.onHeartbeat = func() {}
	s.wg.Go(func() {
		s.write()
		cancel(errDisconnected) // wake the reader if it is blocked on a semaphore
	})
	s.fail(s.read())
	s.wg.Wait()
	p.log.Debug("peer call connection closed", "from", c.remote.Name, "reason", s.failure())
}

func (s *serverConn) read() error {
	for {
		f, size, err := s.readHead()
		if err != nil {
			return err
		}
		switch f.kind {
		case frameRequest:
			err = s.request(f.id, size)
		case frameCancel:
			s.cancelCall(f.id)
		default:
			err = errFrame
		}
		if err != nil {
			return err
		}
	}
}

// request acquires capacity, reads the payload and starts the handler. Nothing is read from the
// connection while it waits for capacity.
func (s *serverConn) request(id uint64, size int) error {
	if err := s.inFlight.acquire(s.ctx, size); err != nil {
		return err
	}
	if err := s.p.handling.acquire(s.ctx, size); err != nil {
		s.inFlight.release(size)
		return err
	}
	f := frame{kind: frameResponse, id: id, reserved: size, acquired: true}
	payload, err := s.readPayload(size)
	if err != nil {
		s.release(&f)
		return err
	}
	ctx, cancel := context.WithCancel(s.ctx)
	s.mu.Lock()
	_, known := s.cancels[id]
	s.cancels[id] = cancel
	s.mu.Unlock()
	if known {
		s.release(&f)
		cancel()
		return fmt.Errorf("%w: duplicate call ID", errFrame)
	}
	s.wg.Go(func() { s.handle(ctx, f, payload) })
	return nil
}

func (s *serverConn) handle(ctx context.Context, f frame, request []byte) {
	response, err := s.invoke(ctx, request)
	if err == nil && len(response) > MaxPayload {
		err = fmt.Errorf("response of %d bytes exceeds the limit of %d", len(response), MaxPayload)
	}
	f.payload = response
	if err != nil {
		text := err.Error()
		f.kind, f.payload = frameFailure, []byte(text[:min(len(text), maxErrorText)])
	}
	s.p.stats.handled.Add(1)
	s.mu.Lock()
	cancel := s.cancels[f.id]
	delete(s.cancels, f.id)
	// Do not send an error that was caused by the connection closing: the caller must see
	// ErrBroken.
	ok := (err == nil || s.ctx.Err() == nil) && s.sendLocked(f)
	s.mu.Unlock()
	if cancel != nil {
		cancel()
	}
	if !ok {
		s.release(&f)
	}
}

// invoke calls Handle and recovers from panics, so that a retried request cannot crash one node
// after another.
func (s *serverConn) invoke(ctx context.Context, request []byte) (response []byte, err error) {
	defer func() {
		if r := recover(); r != nil {
			s.p.log.Error("panic while handling a peer call", "from", s.c.remote.Name, "stack", string(debug.Stack()))
			response, err = nil, errors.New("internal error while handling the call")
		}
	}()
	return s.p.config.Handle(ctx, s.c.remote, request)
}

func (s *serverConn) cancelCall(id uint64) {
	s.mu.Lock()
	cancel := s.cancels[id]
	s.mu.Unlock()
	if cancel != nil {
		cancel()
	}
}

// release releases a call's capacity once its response has been written or dropped.
func (s *serverConn) release(f *frame) {
	if f.acquired {
		s.p.handling.release(f.reserved)
		s.inFlight.release(f.reserved)
	}
}
