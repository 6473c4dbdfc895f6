package peer

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
)

// A serverConn serves the calls that arrive on one connection.
type served struct {
	*wire
	p    *Peer
	room *gate // limits this connection's calls
	ctx  context.Context
	wg   sync.WaitGroup // the writer and the calls being handled

	cancels map[uint64]context.CancelFunc // by call ID; guarded by wire.mu
}

var errGone = errors.New("the caller disconnected")

// serve handles calls until the connection closes.
func (p *Peer) serve(c *conn) {
	ctx, cancel := context.WithCancelCause(p.ctx)
	defer cancel(nil)
	s := &served{
		wire: newWire(c), p: p, room: newGate(connCalls, connBytes), ctx: ctx,
		cancels: map[uint64]context.CancelFunc{},
	}
	s.wrote = s.giveBack
	s.beat = func() {}
	s.wg.Go(func() {
		s.write()
		cancel(errGone) // wake the reader if it is blocked on a semaphore
	})
	s.fail(s.read())
	s.wg.Wait()
	p.log.Debug("peer call connection closed", "from", c.remote.Name, "reason", s.failure())
}

func (s *served) read() error {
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
func (s *served) request(id uint64, size int) error {
	if err := s.room.enter(s.ctx, size); err != nil {
		return err
	}
	if err := s.p.busy.enter(s.ctx, size); err != nil {
		s.room.leave(size)
		return err
	}
	f := frame{kind: frameAnswer, id: id, room: size, gated: true}
	payload, err := s.readPayload(size)
	if err != nil {
		s.giveBack(&f)
		return err
	}
	ctx, cancel := context.WithCancel(s.ctx)
	s.mu.Lock()
	_, known := s.cancels[id]
	s.cancels[id] = cancel
	s.mu.Unlock()
	if known {
		s.giveBack(&f)
		cancel()
		return fmt.Errorf("%w: duplicate call ID", errFrame)
	}
	s.wg.Go(func() { s.handle(ctx, f, payload) })
	return nil
}

func (s *served) handle(ctx context.Context, f frame, request []byte) {
	answer, err := s.ask(ctx, request)
	if err == nil && len(answer) > MaxPayload {
		err = fmt.Errorf("response of %d bytes exceeds the limit of %d", len(answer), MaxPayload)
	}
	f.payload = answer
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
		s.giveBack(&f)
	}
}

// invoke calls Handle and recovers from panics, so that a retried request cannot crash one node
// after another.
func (s *served) ask(ctx context.Context, request []byte) (answer []byte, err error) {
	defer func() {
		if r := recover(); r != nil {
			s.p.log.Error("panic while handling a peer call", "from", s.c.remote.Name, "stack", string(debug.Stack()))
			answer, err = nil, errors.New("internal error while handling the call")
		}
	}()
	return s.p.config.Handle(ctx, s.c.remote, request)
}

func (s *served) cancelCall(id uint64) {
	s.mu.Lock()
	cancel := s.cancels[id]
	s.mu.Unlock()
	if cancel != nil {
		cancel()
	}
}

// release releases a call's capacity once its response has been written or dropped.
func (s *served) giveBack(f *frame) {
	if f.gated {
		s.p.busy.leave(f.room)
		s.room.leave(f.room)
	}
}
