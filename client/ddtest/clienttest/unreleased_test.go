package clienttest

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/client/ddtest"
)

// sessionTest is a session with a TTL of 30 s, on a server that gets no releases until endOutage.
type sessionTest struct {
	*testing.T
	server  *ddtest.Server
	session *client.Session
	outage  *ddtest.Fault
}

func inSession(t *testing.T, f func(ctx context.Context, s sessionTest)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		server, ctx := serve(t), within(t)
		session := must[*client.Session](t)(dial(t, server).Open(ctx, client.TTL(30*time.Second)))
		f(ctx, sessionTest{t, server, session, server.Every(ddtest.Release).Lose()})
		if err := session.Err(); err != nil {
			t.Error(err)
		}
	})
}

// failAcquire calls acquire while the responses to acquires are lost.
func (s sessionTest) failAcquire(acquire func() (*client.Lease, error)) {
	s.Helper()
	defer s.server.Every(ddtest.Acquire).LoseAnswer().Stop()
	_, err := acquire()
	wantErr(s.T, err, client.ErrUnknown)
}

// endOutage lets releases through, and checks the holders of the lock "a" after two renewals.
func (s sessionTest) endOutage(wantHolders int) {
	s.Helper()
	s.outage.Stop()
	time.Sleep(20 * time.Second)
	if got := len(s.server.Holders("a")); got != wantHolders {
		s.Errorf("got %d holders, want %d", got, wantHolders)
	}
	releases := s.server.Every(ddtest.Release).Lose()
	time.Sleep(20 * time.Second)
	if n := releases.Count(); n > 0 {
		s.Errorf("got %d further releases, want none", n)
	}
}

func TestSessionReleasesLockOfFailedAcquire(t *testing.T) {
	for name, acquire := range map[string]func(*client.Session, context.Context, []string, ...client.LockOption) (*client.Lease, error){
		"all": (*client.Session).LockAll, "any": (*client.Session).LockAny,
	} {
		t.Run(name, func(t *testing.T) {
			inSession(t, func(ctx context.Context, s sessionTest) {
				s.failAcquire(func() (*client.Lease, error) {
					return acquire(s.session, ctx, []string{"a", "b"}, client.Wait(time.Second))
				})
				time.Sleep(25 * time.Second)
				s.endOutage(0)
			})
		})
	}
}

func TestSessionRetriesUnconfirmedRelease(t *testing.T) {
	inSession(t, func(ctx context.Context, s sessionTest) {
		lease := must[*client.Lease](s.T)(s.session.Lock(ctx, "a"))
		wantErr(s.T, lease.Unlock(ctx), client.ErrUnknown)
		s.endOutage(0)
	})
}

func TestRetriedReleaseLeavesReentrantLeaseAlone(t *testing.T) {
	inSession(t, func(ctx context.Context, s sessionTest) {
		first := must[*client.Lease](s.T)(s.session.Lock(ctx, "a"))
		wantErr(s.T, first.Unlock(ctx), client.ErrUnknown)
		must[*client.Lease](s.T)(s.session.Lock(ctx, "a"))
		s.endOutage(1)
	})
}

func TestSessionKeepsLockOfFailedAcquireWithOwnKey(t *testing.T) {
	inSession(t, func(ctx context.Context, s sessionTest) {
		key := client.Key(client.NewKey())
		s.failAcquire(func() (*client.Lease, error) { return s.session.Lock(ctx, "a", key, client.Wait(time.Second)) })
		s.endOutage(1)
		must[*client.Lease](s.T)(s.session.Lock(ctx, "a", key))
	})
}

func TestAcquireWithKeyOfUnconfirmedReleaseKeepsLock(t *testing.T) {
	// The acquire starts during the first release, between two renewals, and during a retry.
	for _, pause := range []time.Duration{time.Second, 6 * time.Second, 11 * time.Second} {
		inSession(t, func(ctx context.Context, s sessionTest) {
			key := client.Key(client.NewKey())
			first := must[*client.Lease](s.T)(s.session.Lock(ctx, "a", key))
			go func() { wantErr(s.T, first.Unlock(ctx), client.ErrUnknown) }()
			time.Sleep(pause)
			must[*client.Lease](s.T)(s.session.Lock(ctx, "a", key))
			s.endOutage(1)
		})
	}
}

func TestAcquireAfterCancelledOneStillWaitsForRelease(t *testing.T) {
	inSession(t, func(ctx context.Context, s sessionTest) {
		key := client.Key(client.NewKey())
		first := must[*client.Lease](s.T)(s.session.Lock(ctx, "a", key))
		s.outage.Stop()
		s.server.Every(ddtest.Release).Late(3 * time.Second)
		brief, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		go func() { unlock(s.T, first) }()
		synctest.Wait()
		_, err := s.session.Lock(brief, "a", key)
		wantErr(s.T, err, context.DeadlineExceeded)
		_, err = s.session.Lock(ctx, "a", key)
		wantErr(s.T, err, client.ErrLost) // the release has spent the key
		time.Sleep(5 * time.Second)
	})
}

// A server that stops responds with "unavailable", although it keeps the waiter.
func TestSessionReleasesWaiterOfUnavailableServer(t *testing.T) {
	inSession(t, func(ctx context.Context, s sessionTest) {
		s.server.Every(ddtest.Acquire).Refuse(http.StatusServiceUnavailable, "unavailable")
		_, err := s.session.Lock(ctx, "a", client.Wait(time.Second))
		wantErr(s.T, err, client.ErrUnavailable)
		time.Sleep(time.Second)
		if s.outage.Count() == 0 {
			s.Error("the lock key was not released")
		}
	})
}

// A paused node may carry out an attempt long after the acquire has failed at another node.
func TestSessionReleasesLockOfLateAttempt(t *testing.T) {
	for _, isDelivered := range []bool{true, false} {
		inSession(t, func(ctx context.Context, s sessionTest) {
			s.outage.Stop()
			held := must[*client.Lease](s.T)(dial(s.T, s.server).Lock(ctx, "a"))
			first := make(chan []byte, 1)
			s.server.Next(func(r *http.Request) bool {
				if !ddtest.Acquire(r) {
					return false
				}
				first <- must[[]byte](s.T)(io.ReadAll(r.Body))
				return true
			}).Swallow()
			_, err := s.session.Lock(ctx, "a", client.Wait(10*time.Second))
			wantErr(s.T, err, client.ErrHeld)
			unlock(s.T, held)
			time.Sleep(100 * time.Second)
			if isDelivered {
				late := must[*http.Response](s.T)(s.server.HTTPClient().Post(s.server.URL()+"/v1/locks/a", "application/json", bytes.NewReader(<-first)))
				if err := late.Body.Close(); err != nil || late.StatusCode != http.StatusOK {
					s.Fatalf("the late attempt got %s and error %v, want a grant", late.Status, err)
				}
			}
			time.Sleep(15 * time.Second)
			s.endOutage(0)
		})
	}
}
