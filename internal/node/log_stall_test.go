package node

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// awaited returns a proposal that a caller waits for.
func awaited(c *command.Command) *proposal {
	p := &new(groupPool).get(1).proposals[0]
	p.cmd, p.limit = c, maxPending
	return p
}

var noop = command.FromPoll(&command.Poll{})

// told waits until who waits for p is told something.
func told(t *testing.T, p *proposal) {
	t.Helper()
	select {
	case <-p.group.done:
	case <-time.After(time.Hour): // virtual
		t.Fatal("nobody was told anything")
	}
}

// T19: while the disk hangs, callers are told after some seconds, later ones at once, and all is well when it goes on.
func TestCallersAreToldWhenTheLogStalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue()
		s := newStall(q)
		stop := make(chan struct{})
		defer close(stop)
		go s.watch(stop)
		flying, later, lasting := awaited(noop), awaited(noop), awaited(noop)
		lasting.until = time.Now().Add(time.Hour)
		s.start(q.now(), []*proposal{flying, lasting})
		start := time.Now()
		told(t, flying)
		if took := time.Since(start); took <= stallAfter || took > stallAfter+2*stallCheck || !flying.gaveUp {
			t.Errorf("told after %v, that the log does not answer: %t", took, flying.gaveUp)
		}
		if !s.stalled.Load() {
			t.Error("not stalled")
		}
		if err := q.put(later); err != nil {
			t.Fatal(err)
		}
		start = time.Now()
		if told(t, later); time.Since(start) > 2*stallCheck || !later.gaveUp {
			t.Errorf("one who came later was told after %v, that the log does not answer: %t", time.Since(start), later.gaveUp)
		}
		s.landed()
		for _, p := range []*proposal{flying, later} {
			if p.finish(nil); len(p.group.done) > 0 {
				t.Error("told twice")
			}
		}
		if lasting.gaveUp || len(lasting.group.done) > 0 {
			t.Error("one for whom nobody waits was given up")
		}
		q.take(nil)
		s.end()
		time.Sleep(2 * stallCheck) // virtual
		if s.stalled.Load() {
			t.Error("still stalled")
		}
	})
}

// A process that was stopped, as with its virtual machine, has the answers soon after.
func TestStallDoesNotCountAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStall(newQueue())
		p := awaited(noop)
		s.check()
		s.start(s.queue.now(), []*proposal{p})
		time.Sleep(time.Minute) // virtual; nobody checks meanwhile
		woke := time.Now()
		for ; !p.gaveUp && time.Since(woke) < time.Minute; time.Sleep(stallCheck) {
			s.check()
		}
		if took := time.Since(woke); took <= stallAfter || took > stallAfter+2*stallCheck {
			t.Errorf("told %v after the pause", took)
		}
	})
}

// L1: whoever waits behind batches that each fail in time is told in time, too; and so is one whom nobody takes out of the queue, as
// while elections follow each other.
func TestStallCountsFromTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue()
		s := newStall(q)
		stop := make(chan struct{})
		defer close(stop)
		go s.watch(stop)
		start := time.Now()
		s.start(q.now(), nil)
		p := awaited(noop)
		if err := q.put(p); err != nil {
			t.Fatal(err)
		}
		time.Sleep(stallAfter - time.Second) // virtual
		s.end()                              // the batch before it has failed
		batch := q.take(nil)
		s.start(batch[0].at, batch)
		told(t, p)
		if took := time.Since(start); took > stallAfter+2*stallCheck {
			t.Errorf("told after %v", took)
		}
	})
}
