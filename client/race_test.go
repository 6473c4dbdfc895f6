package client

import (
	"context"
	"net/http"
	"net/http/httptrace"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// lateConnection is a transport that gets its connection just as the request is cancelled, and
// still sends the request.
type lateConnection struct {
	http.RoundTripper // handles everything except acquires
}

func (l lateConnection) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.Method != http.MethodPost {
		return l.RoundTripper.RoundTrip(req)
	}
	<-req.Context().Done()
	time.Sleep(time.Millisecond)
	httptrace.ContextClientTrace(req.Context()).GotConn(httptrace.GotConnInfo{})
	if _, err := l.RoundTripper.RoundTrip(req.WithContext(context.WithoutCancel(req.Context()))); err != nil {
		return nil, err
	}
	return nil, req.Context().Err()
}

func TestRequestSentDuringCancellationIsRolledBack(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		c := b.client(WithHTTPClient(&http.Client{Transport: lateConnection{b.net}}))
		c.hasOwnTransport = true
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, cancel)
		_, err := c.TryLock(ctx, "x", TTL(time.Hour))
		wantErr(t, err, context.Canceled, ErrUnknown)
		synctest.Sleep(releaseTimeout)
		if b.server.holder("x") != 0 {
			t.Error("the cancelled acquire left the lock held")
		}
	})
}

// The goroutine that ends a session may be paused before it has ended the session's leases.
func TestLeaseIsInvalidOnceItsSessionIs(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		c := b.client()
		session, lease := c.newValidity(t.Context(), &Session{}, 0), c.newValidity(t.Context(), &Lease{names: []string{"x"}}, 0)
		session.deadline = never
		if session.adopt(lease) != nil || lease.check() != nil {
			t.Fatal("the lease did not start")
		}
		session.err = ErrLost
		wantErr(t, lease.check(), ErrLost)
		if !isDone(lease.context()) || lease.remaining() != 0 {
			t.Error("the lease outlived its session")
		}
	})
}

// A lease that joined its session too late to be ended with it would never cancel its context. Only
// a real race can show that, so the test makes many attempts.
func TestLeaseThatJoinsAnEndingSessionIsCancelled(t *testing.T) {
	if testing.Short() {
		t.Skip("takes seconds on a busy machine; runs without -short")
	}
	inBubble(t, func(t *testing.T, b *fixture) {
		c := b.client()
		for range 100 {
			session := c.newValidity(t.Context(), &Session{}, 0)
			session.start(never, func() {})

			var ending sync.WaitGroup
			ending.Go(func() { session.end(ErrReleased) })
			var adopted []*validity
			for {
				lease := c.newValidity(t.Context(), &Lease{}, 0)
				if session.adopt(lease) != nil {
					break
				}
				adopted = append(adopted, lease)
			}
			ending.Wait()

			for _, lease := range adopted {
				if _, ended := lease.state(); ended == nil {
					t.Fatal("the lease outlived its session")
				}
			}
		}
	})
}

func TestUnlockDuringOutageIsUnknown(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		l := b.lock(b.client(), "x")
		b.net.set(func(string, *http.Request) fault { return fault{refused: true} })
		wantErr(t, l.Unlock(t.Context()), ErrUnknown)
	})
}
