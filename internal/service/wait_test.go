package service_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// hungUp is a client that has disconnected too recently for its wait to be cancelled.
type hungUp struct{ service.Client }

func (hungUp) Disconnected() bool { return true }

// Like any poller that hangs up, it leaves the queue within 5 s, before its grace period ends (S9).
func TestClientThatHangsUpAsItsPollEndsLeavesTheQueue(t *testing.T) {
	inBubble(t, func(t *testing.T, s *testServer) {
		s.dial().expect("take db 60", "ok")

		cmd := &command.Acquire{Name: "db", Key: service.NewKey(), Ttl: int64(time.Minute), Wait: -1}
		_, err := s.svc.Acquire(hungUp{s.client()}, cmd, service.Policy{Poll: time.Second})
		if waiters := s.lock("db").NumWaiters; !errors.Is(err, apierr.ErrGone) || waiters != 1 {
			t.Fatalf("got error %v and %d waiters, want ErrGone and 1", err, waiters)
		}

		time.Sleep(5 * time.Second)
		if s.lock("db").NumWaiters != 0 {
			t.Error("the client is still queued")
		}
	})
}

// The metric of undelivered grants counts exactly those that the server takes back (S9).
func TestWhichGrantsOfADepartedClientAreRevoked(t *testing.T) {
	const ttl = int64(30 * time.Second)
	session := service.NewKey()
	newKey := service.Policy{NewKey: true}

	for name, test := range map[string]struct {
		cmd    service.Queued
		policy service.Policy
		late   bool // the client hangs up only after the node has finished with the request
		want   int64
	}{
		"server's lock key": {cmd: &command.Acquire{Name: "db", Key: service.NewKey(), Ttl: ttl}, policy: newKey, want: 1},
		"client's lock key": {cmd: &command.Acquire{Name: "db", Key: service.NewKey(), Ttl: ttl, Wait: -1}},
		"session":           {cmd: &command.Acquire{Name: "db", Key: service.NewKey(), Session: session, Wait: -1}, policy: newKey},

		"undelivered task claim": {cmd: &command.ClaimTask{Name: "job", Key: service.NewKey(), Ttl: ttl}, policy: newKey, want: 1},
		"delivered task claim":   {cmd: &command.ClaimTask{Name: "job", Key: service.NewKey(), Ttl: ttl}, policy: newKey, late: true},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, s *testServer) {
				conn := s.client().(*service.Conn)
				if _, err := s.svc.Do(conn, command.FromOpenSession(&command.OpenSession{Id: session, Ttl: ttl})); err != nil {
					t.Fatal(err)
				}
				s.node.afterAcquire = conn.Close
				if !test.late {
					conn.Abort()
				}

				if _, err := s.svc.Acquire(conn, test.cmd, test.policy); !errors.Is(err, apierr.ErrGone) {
					t.Fatalf("got the error %v, want ErrGone", err)
				}
				synctest.Wait()
				stats := s.stats()
				revoked := int64(1 - stats.Holders - stats.Running)
				if counted := s.undelivered.Load(); revoked != test.want || counted != test.want {
					t.Errorf("%d grants were revoked and %d counted, want %d", revoked, counted, test.want)
				}
			})
		})
	}
}

func TestQueuePositionOfADepartedClientIsNoUndeliveredGrant(t *testing.T) {
	inBubble(t, func(t *testing.T, s *testServer) {
		s.dial().expect("take db 60", "ok")

		cmd := &command.Acquire{Name: "db", Key: service.NewKey(), Ttl: int64(time.Minute), Wait: -1}
		_, err := s.svc.Acquire(hungUp{s.client()}, cmd, service.Policy{NewKey: true, Poll: time.Second})
		if counted := s.undelivered.Load(); !errors.Is(err, apierr.ErrGone) || counted != 0 {
			t.Errorf("got the error %v and %d undelivered grants, want ErrGone and 0", err, counted)
		}
	})
}

// The node has skipped the delivery, so the lease would end long before its TTL (S5).
func TestGrantThatWasNotDeliveredIsNotSentIfThePermissionReturns(t *testing.T) {
	inBubble(t, func(t *testing.T, s *testServer) {
		s.dial().expect("take db 1", "ok")
		s.authorize("web", "w", nil, "lock:*")
		s.node.afterAcquire = func() error {
			s.authorize("web", "w", nil, "lock:*")
			return nil
		}

		cmd := &command.Acquire{Name: "db", Key: service.NewKey(), Ttl: int64(time.Hour), Wait: -1}
		policy := service.Policy{NewKey: true, Placed: func() { s.authorize("web", "w", nil, "read:*") }}
		if _, err := s.svc.Acquire(s.login("w"), cmd, policy); codeOf(err) != apierr.CodeForbidden {
			t.Errorf("got the error %v, want forbidden", err)
		}
	})
}

func TestFailedRevocationIsRetried(t *testing.T) {
	inBubble(t, func(t *testing.T, s *testServer) {
		c := s.client()
		cmd, _, err := s.svc.AcquireExclusive(c, "db", time.Minute, 0)
		if err != nil {
			t.Fatal(err)
		}

		s.node.partitioned.Store(true) // the node's own proposals still succeed
		s.svc.Revoke(c, cmd)
		s.until("the revocation", func() bool { return s.lock("db").NumHolders == 0 })
	})
}
