//go:build linux && torture && clients

package torture

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/test/support/drivers"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

const (
	// busyCallers is far above the number of replies that a session remembers, so that requests which
	// overtake each other are rejected as too old. Each caller has its own lock, because a session's
	// locks are reentrant.
	busyCallers = 300
	busyBatches = 20
	busyRivals  = 4
)

func TestBusySession(t *testing.T) {
	built := buildOwnPrograms(t)
	for _, library := range ownClients {
		t.Run(library.name, func(t *testing.T) {
			nodes := newLocalCluster(t, built.server, 0)
			outsider, err := client.New(nodes.urls)
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = outsider.Close() }()

			driver := library.driver(&site{t: t, built: built})
			session := &busySession{t: t, send: drivers.Start(t, driver, nil), outsider: outsider}
			session.call(drivers.Message{"op": "connect", "client": "c", "servers": nodes.urls})
			session.call(drivers.Message{"op": "open_session", "client": "c", "session": "s", "ttl": time.Hour.Seconds()})

			stopRivals := session.startRivals()
			for batch := 0; batch < busyBatches && !t.Failed(); batch++ {
				fault := func() {}
				if batch == busyBatches/2 {
					fault = nodes.processes[nodes.leader()].KillAll
				}
				session.runBatch(fault)
			}
			stopRivals()

			session.checkNothingIsHeld()
			session.call(drivers.Message{"op": "end_session", "session": "s"})
		})
	}
}

// A busySession is one library's session, with the rivals that compete for its locks.
type busySession struct {
	t        *testing.T
	send     func(drivers.Message) drivers.Message
	outsider *client.Client

	holders [busyCallers]atomic.Int32 // of each lock, between its grant and the start of its release
}

func busyLockName(lock int) string { return fmt.Sprint("item/", lock) }

// call sends a request to the driver, and reports whether it has succeeded, as it must.
func (s *busySession) call(request drivers.Message) bool {
	replied := make(chan drivers.Message, 1)
	go func() { replied <- s.send(request) }()

	select {
	case reply := <-replied:
		if reply["error"] == nil {
			return true
		}
		s.t.Errorf("%v has failed: %v", request, reply["message"])
	case <-time.After(harness.HangTimeout):
		s.t.Errorf("%v hangs", request)
	}
	return false
}

// hold counts the caller as a holder of lock while work runs.
func (s *busySession) hold(lock int, work func()) {
	if holders := s.holders[lock].Add(1); holders > 1 {
		s.t.Errorf("%s has %d holders", busyLockName(lock), holders)
	}
	work()
	s.holders[lock].Add(-1)
}

// runBatch lets all callers acquire and release their locks at once. The releases start when half of
// the acquires have returned, and fault runs after the first release, with both kinds in flight.
func (s *busySession) runBatch(fault func()) {
	var callers sync.WaitGroup
	var acquires atomic.Int32
	halfway := make(chan struct{})
	fault = sync.OnceFunc(fault)

	for lock := range busyCallers {
		callers.Go(func() {
			name := busyLockName(lock)
			isGranted := s.call(drivers.Message{"op": "acquire", "client": "c", "session": "s", "lease": name, "lock": name, "wait": -1})
			if acquires.Add(1) == busyCallers/2 {
				close(halfway)
			}
			if !isGranted {
				return
			}

			s.hold(lock, func() { <-halfway })
			s.call(drivers.Message{"op": "release", "lease": name})
			fault()
		})
	}
	callers.Wait()
}

// startRivals starts callers outside the session, which acquire its locks one after another.
func (s *busySession) startRivals() (stop func()) {
	var rivals sync.WaitGroup
	var isStopped atomic.Bool
	var turns atomic.Int32
	for range busyRivals {
		rivals.Go(func() {
			for !isStopped.Load() && !s.t.Failed() {
				if err := s.takeTurn(int(turns.Add(1)) % busyCallers); err != nil {
					s.t.Errorf("a rival has failed: %v", err)
				}
			}
		})
	}

	return func() {
		isStopped.Store(true)
		rivals.Wait()
		s.t.Logf("the rivals took %d turns", turns.Load())
	}
}

// takeTurn holds a lock outside the session, for as long as a read takes.
func (s *busySession) takeTurn(lock int) error {
	ctx, cancel := context.WithTimeout(s.t.Context(), harness.HangTimeout)
	defer cancel()

	lease, err := s.outsider.Lock(ctx, busyLockName(lock), client.TTL(time.Hour))
	if err != nil {
		return err
	}
	s.hold(lock, func() { _, err = s.outsider.Get(ctx, busyLockName(lock)) })
	if err != nil {
		return err
	}
	return lease.Unlock(ctx)
}

func (s *busySession) checkNothingIsHeld() {
	for lock, err := range s.outsider.List(s.t.Context(), "") {
		if err != nil {
			s.t.Fatal(err)
		}
		if lock.Held {
			s.t.Errorf("%s is still held", lock.Name)
		}
	}
}
