package service

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
)

// Session is what one connection holds, for protocols whose locks end with their connection. The desk renews the locks as long as the
// connection lasts. The connection is all that such a client watches, so the desk cuts it when it cannot renew, before the locks can pass
// to somebody else. It also cuts the connection when an operator has broken one of the holds; it learns of that with the next renewal.
//
// A Session that holds nothing costs nothing, and its connection is not cut. Its methods are called by one goroutine at a time.
type Session struct {
	svc             *Service
	conn            *Conn
	owner, metadata string

	mu    sync.Mutex // guards what follows
	lease *lease     // nil: there is none
	holds []hold     // in the order in which they were granted
	busy  bool       // a request is under way, for which the lease has to last
}

// hold is one grant to a session. A lock that is acquired again has several.
type hold struct{ name, key string }

// lease is one session of the lock table.
type lease struct {
	id    string
	ttl   time.Duration
	until time.Time // when the connection is cut, unless the lease is renewed
	cut   *time.Timer
	over  chan struct{} // closed when the Session has given up the lease
}

const (
	// The connection is cut when a tenth of the lifetime is left: clocks differ, and the news has to reach the client.
	safetyDivisor = 10
	// A renewal is due after a third of the lifetime; one that has failed is tried again after a tenth.
	renewDivisor, retryDivisor = 3, 10
	// After so long the end of a lease is tried again.
	endRetryDelay = 200 * time.Millisecond
)

var errLost = apierr.New(apierr.CodeUnavailable, "The session of this connection has expired. Retry the request.")

// NewSession returns a session that holds nothing yet. Whoever looks at a lock that it holds sees owner and metadata. When the connection
// ends, the door calls ReleaseAll.
func (s *Service) NewSession(c *Conn, owner, metadata string) *Session {
	return &Session{svc: s, conn: c, owner: owner, metadata: metadata}
}

// Acquire takes the lock, if need be after waiting for so long; a negative wait lasts as long as the connection. A session that holds the
// lock already gets it once more, and must release it as often. Acquire returns the fencing token. The error is ErrGone or a refusal, such
// as CodeHeld when the wait ran out and CodeDeadlock when the session would wait for itself.
func (s *Session) Acquire(name string, wait time.Duration) (token uint64, err error) {
	l, err := s.enter()
	defer s.leave()
	if err != nil {
		return 0, err
	}
	a := &command.Acquire{Name: name, Key: NewKey(), Session: l.id, Wait: int64(wait), Metadata: s.metadata}
	if err := s.svc.CheckAcquire(s.conn, a); err != nil {
		return 0, err
	}
	p := Policy{NewKey: true}
	out, err := s.svc.Acquire(s.conn, a, p)
	switch {
	case err != nil:
		return 0, err
	case out.Code == locktable.NoSession || out.Code == locktable.KeySpent:
		s.lose(l)
		return 0, errLost
	case out.Code != locktable.Granted:
		return 0, apierr.FromOutcome(&out)
	case !s.add(l, hold{name, a.GetKey()}):
		s.svc.backend.Abandon(a, p)
		return 0, errLost
	}
	return out.Token, nil
}

// Release ends the newest hold of the session on the lock. false means that the session does not hold it. After an error the session still
// does, and Release can be tried again.
func (s *Session) Release(name string) (released bool, err error) {
	l, h, ok := s.take(name)
	if !ok {
		return false, nil
	}
	defer s.leave()
	out, err := s.svc.Do(s.conn, command.FromRelease(&command.Release{Name: h.name, Key: h.key}))
	switch {
	case err != nil:
		if !s.add(l, h) {
			s.conn.Abort() // the client believes that it holds the lock
		}
		return false, err
	case out.Code == locktable.Released || out.Code == locktable.KeySpent: // spent: an earlier try came through
		return true, nil
	}
	return false, apierr.FromOutcome(&out)
}

// ReleaseAll ends all holds and returns how many there were. If the cluster does not answer, it returns when the lifetime of the holds is
// nearly over, after which they end by themselves.
func (s *Session) ReleaseAll() int {
	s.mu.Lock()
	l, n := s.lease, len(s.holds)
	s.dropLocked()
	s.mu.Unlock()
	if l != nil {
		s.end(l)
	}
	return n
}

// Held returns how often the session holds the lock.
func (s *Session) Held(name string) (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, h := range s.holds {
		if h.name == name {
			n++
		}
	}
	return n
}

// add notes a hold, unless l was given up meanwhile.
func (s *Session) add(l *lease, h hold) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lease != l {
		return false
	}
	s.holds = append(s.holds, h)
	return true
}

// take removes and returns the newest hold on the lock. Its lease lasts at least until leave.
func (s *Session) take(name string) (l *lease, h hold, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, h := range slices.Backward(s.holds) {
		if h.name == name {
			s.holds, s.busy = slices.Delete(s.holds, i, i+1), true
			return s.lease, h, true
		}
	}
	return nil, hold{}, false
}

// enter begins an acquire and returns the lease for it, which lasts at least until leave.
func (s *Session) enter() (*lease, error) {
	s.mu.Lock()
	s.busy = true
	l := s.lease
	s.mu.Unlock()
	if l != nil {
		return l, nil
	}
	return s.open()
}

func (s *Session) leave() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.busy = false
}

// open begins a lease and has it renewed.
func (s *Session) open() (*lease, error) {
	ttl, err := s.svc.DefaultTTL(s.conn)
	if err != nil {
		return nil, err
	}
	l := &lease{id: NewKey(), ttl: ttl, over: make(chan struct{})}
	l.until = time.Now().Add(ttl - ttl/safetyDivisor)
	out, err := s.svc.Do(s.conn, command.FromOpenSession(&command.OpenSession{Id: l.id, Ttl: int64(ttl), Owner: s.owner, Metadata: s.metadata}))
	if err != nil {
		return nil, err
	}
	if out.Code != locktable.Opened {
		return nil, apierr.FromOutcome(&out)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lease = l
	l.cut = time.AfterFunc(time.Until(l.until), func() { s.lose(l) })
	go s.keep(l)
	return l, nil
}

// keep renews l until it is given up or nobody needs it any more.
func (s *Session) keep(l *lease) {
	next := time.NewTimer(l.ttl / renewDivisor)
	defer next.Stop()
	for {
		select {
		case <-next.C:
		case <-l.over:
			return
		}
		switch {
		case s.retire(l):
			s.end(l)
		case s.renew(l):
			next.Reset(l.ttl / renewDivisor)
		default:
			next.Reset(l.ttl / retryDivisor)
		}
	}
}

// renew tells whether l was renewed. If l or a hold in it is gone, it gives up the lease.
func (s *Session) renew(l *lease) bool {
	ctx, cancel := context.WithTimeout(context.Background(), l.ttl/renewDivisor)
	defer cancel()
	until := time.Now().Add(l.ttl - l.ttl/safetyDivisor)
	if err := s.svc.Admit(s.conn.Caller()); err != nil && apierr.From(err).Code == apierr.CodeUnauthorized { // its token was revoked
		s.lose(l)
		s.end(l)
		return false
	}
	out, err := s.svc.backend.Propose(ctx, command.FromRenewSession(&command.RenewSession{Id: l.id}))
	if err != nil {
		return false
	}
	if out.Code != locktable.Renewed || s.lostHold(ctx) {
		s.lose(l)
		s.end(l) // with the holds that are left in it
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lease == l {
		l.until = until
		l.cut.Reset(time.Until(until))
	}
	return true
}

// lostHold tells whether a hold has ended that the session has not released.
func (s *Session) lostHold(ctx context.Context) bool {
	s.mu.Lock()
	holds := slices.Clone(s.holds)
	s.mu.Unlock()
	if len(holds) == 0 {
		return false
	}
	err := s.svc.backend.Read(ctx, func(t *locktable.Table, _ locktable.Time) {
		holds = slices.DeleteFunc(holds, func(h hold) bool {
			k, _ := locktable.ParseKey(h.key)
			info, _ := t.Key(k)
			return info.Held
		})
	})
	if err != nil {
		return false // the next renewal looks again
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(holds, func(h hold) bool { return slices.Contains(s.holds, h) })
}

// retire gives up l if nothing is held and nothing under way.
func (s *Session) retire(l *lease) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lease != l || len(s.holds) > 0 || s.busy {
		return false
	}
	s.dropLocked()
	return true
}

// lose gives up l, and cuts the connection if its client believes that it holds something.
func (s *Session) lose(l *lease) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lease != l {
		return
	}
	if len(s.holds) > 0 {
		s.conn.Abort()
	}
	s.dropLocked()
}

func (s *Session) dropLocked() {
	if s.lease != nil {
		s.lease.cut.Stop()
		close(s.lease.over)
	}
	s.lease, s.holds = nil, nil
}

// end has the lock table end the lease, so that nobody waits for the end of its lifetime. It tries until then.
func (s *Session) end(l *lease) {
	ctx, cancel := context.WithDeadline(context.Background(), l.until)
	defer cancel()
	for {
		_, err := s.svc.backend.Propose(ctx, command.FromEndSession(&command.EndSession{Id: l.id}))
		if err == nil || errors.Is(err, node.ErrStopping) {
			return
		}
		select {
		case <-time.After(endRetryDelay):
		case <-ctx.Done():
			return
		}
	}
}
