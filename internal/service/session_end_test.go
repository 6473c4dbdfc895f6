package service_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// These tests check that a Session leaves nothing in the lock table that its client does not know
// of, and that its client knows of nothing that the lock table has lost.

// sessionWithLock returns a connection whose session holds the lock "own".
func (s *testServer) sessionWithLock() (*service.Conn, *service.Session) {
	s.t.Helper()
	conn := s.client().(*service.Conn)
	session := s.svc.NewSession(conn, "toy", "")
	s.t.Cleanup(session.Close)
	if _, err := session.Acquire("own", 0); err != nil {
		s.t.Fatal(err)
	}
	return conn, session
}

// The session outlives the failed request because of its other lock, and would keep the grant (S15).
func TestAcquireThatFailsDuringADrainLeavesNoGrant(t *testing.T) {
	for name, test := range map[string]struct {
		nodeErr error
		want    apierr.Code
	}{
		"confirmed grant":   {nil, apierr.CodeUnavailable},
		"unconfirmed grant": {node.ErrUnknown, apierr.CodeUnknown},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, s *testServer) {
				conn, session := s.sessionWithLock()
				s.node.afterAcquire = func() error {
					conn.Drain()
					return test.nodeErr
				}

				if _, err := session.Acquire("db", 0); codeOf(err) != test.want {
					t.Errorf("got the error %v, want %s", err, test.want)
				}
				if s.lock("db").NumHolders != 0 {
					t.Error("the lock is held")
				}
			})
		})
	}
}

// The client has never had the lock, so it releases nothing, and the session would renew the stopping
// lease together with its other lock.
func TestAcquireWhoseGrantIsForceReleasedBeforeItsResendLeavesNoLease(t *testing.T) {
	inBubble(t, func(t *testing.T, s *testServer) {
		_, session := s.sessionWithLock()
		s.node.beforeResend = func() {
			stop := &command.Break{Name: "db", OnlyToken: s.lock("db").Holders[0].Token, Reason: "a test", Stop: true}
			if _, err := s.node.Propose(t.Context(), command.FromBreak(stop)); err != nil {
				t.Fatal(err)
			}
		}

		if _, err := session.Acquire("db", 0); codeOf(err) != apierr.CodeBroken {
			t.Errorf("got the error %v, want broken", err)
		}
		if s.lock("db").NumHolders != 0 {
			t.Error("the lock is held")
		}
	})
}

// A client that was told that the lock is held would retry on the node that is shutting down.
func TestAcquireAfterADrainFailsEvenIfTheLockIsHeld(t *testing.T) {
	inBubble(t, func(t *testing.T, s *testServer) {
		s.dial().expect("lock db", "ok")
		conn, session := s.sessionWithLock()
		conn.Drain()

		if _, err := session.Acquire("db", 0); codeOf(err) != apierr.CodeUnavailable {
			t.Errorf("got the error %v, want unavailable", err)
		}
	})
}

// Only locks that the client may still be working under are left to expire.
func TestShutdownFinishesAReleaseThatContinuesInTheBackground(t *testing.T) {
	inBubble(t, func(t *testing.T, s *testServer) {
		conn, session := s.sessionWithLock()
		s.node.releaseErr.Store(&node.ErrUnavailable)
		if released, err := session.Release("own"); !released {
			t.Fatalf("the release failed with the error %v", err)
		}

		conn.Stop()
		session.Close()
		if s.lock("own").NumHolders != 0 {
			t.Error("the lock was left to expire")
		}
	})
}

// The retries last until the locks would expire, which each renewal has postponed.
func TestDisconnectDuringAnElectionReleasesLocksThatWereRenewed(t *testing.T) {
	inBubble(t, func(t *testing.T, s *testServer) {
		c := s.dial()
		c.expect("lock db", "ok")
		time.Sleep(35 * time.Second) // longer than the TTL

		s.node.partitioned.Store(true)
		_ = c.Close()
		time.Sleep(time.Second)
		s.node.partitioned.Store(false)
		s.until("the release", func() bool { return s.lock("db").NumHolders == 0 })
	})
}

// The rejected renewal is proof enough, even if the node cannot read the lock table afterwards (S2).
func TestRenewalOfAnEndedSessionClosesTheConnection(t *testing.T) {
	inBubble(t, func(t *testing.T, s *testServer) {
		c := s.dial()
		c.expect("lock db", "ok")
		if _, err := s.node.Propose(t.Context(), command.FromEndSessions(&command.EndSessions{})); err != nil {
			t.Fatal(err)
		}
		s.node.readsFail.Store(true)

		if after := c.closedAfter(); after != 10*time.Second {
			t.Errorf("closed after %v, want at the first renewal", after)
		}
	})
}

func TestRevokedWaiterLeavesTheQueueAtTheNextRenewal(t *testing.T) {
	inBubble(t, func(t *testing.T, s *testServer) {
		s.svc.SetAPIKey("all")
		s.authorize("web", "w", nil, "lock:*")
		holder, waiter := s.dial(), s.dial()
		holder.expect("auth all", "ok")
		holder.expect("lock db", "ok")
		waiter.expect("auth w", "ok")
		waiter.send("lock db -1\n")
		synctest.Wait()
		if s.lock("db").NumWaiters != 1 {
			t.Fatal("the client is not queued")
		}

		s.change(command.FromRemoveAccessToken(&command.RemoveAccessToken{Name: "web"}))
		time.Sleep(11 * time.Second) // a renewal is due after 10 seconds, and the expiry after 30
		if s.lock("db").NumWaiters != 0 {
			t.Error("the client is still queued")
		}
	})
}

// Only an error after the first batch leaves the outcome unknown.
func TestEndingSessionsWithoutALeaderChangesNothing(t *testing.T) {
	inBubble(t, func(t *testing.T, s *testServer) {
		s.node.partitioned.Store(true)

		if _, err := s.svc.EndSessions(s.client(), "web", false); codeOf(err) != apierr.CodeUnavailable {
			t.Errorf("got the error %v, want unavailable", err)
		}
	})
}
