package replication

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/node/cluster"
)

// awaited returns a request that a caller waits for.
func awaited(c *command.Command) *request {
	p := &new(groupPool).get(1).requests[0]
	p.cmd, p.limit = c, maxQueued
	return p
}

var noop = command.FromPoll(&command.Poll{})

// told waits until who waits for p is told something.
func told(t *testing.T, p *request) {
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
		s := &stallDetector{queue: q}
		go runChecks(t.Context(), s)
		flying, later, lasting := awaited(noop), awaited(noop), awaited(noop)
		lasting.group = nil // a background request
		s.begin(q.now(), []*request{flying, lasting})
		start := time.Now()
		told(t, flying)
		if took := time.Since(start); took <= cluster.RequestTimeout || took > cluster.RequestTimeout+2*stallCheckInterval || !flying.gaveUp {
			t.Errorf("told after %v, that the log does not answer: %t", took, flying.gaveUp)
		}
		if !s.stalled.Load() {
			t.Error("not stalled")
		}
		if err := q.put(later); err != nil {
			t.Fatal(err)
		}
		start = time.Now()
		if told(t, later); time.Since(start) > 2*stallCheckInterval || !later.gaveUp {
			t.Errorf("one who came later was told after %v, that the log does not answer: %t", time.Since(start), later.gaveUp)
		}
		s.releaseBatch()
		for _, p := range []*request{flying, later} {
			if p.finish(nil); len(p.group.done) > 0 {
				t.Error("told twice")
			}
		}
		if lasting.gaveUp {
			t.Error("one for whom nobody waits was given up")
		}
		q.take(nil)
		s.end()
		time.Sleep(2 * stallCheckInterval) // virtual
		if s.stalled.Load() {
			t.Error("still stalled")
		}
	})
}

// A process that was stopped, as with its virtual machine, has the answers soon after.
func TestStallDoesNotCountAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &stallDetector{queue: newQueue()}
		p := awaited(noop)
		s.check()
		s.begin(s.queue.now(), []*request{p})
		time.Sleep(time.Minute) // virtual; nobody checks meanwhile
		woke := time.Now()
		for ; !p.gaveUp && time.Since(woke) < time.Minute; time.Sleep(stallCheckInterval) {
			s.check()
		}
		if took := time.Since(woke); took <= cluster.RequestTimeout || took > cluster.RequestTimeout+2*stallCheckInterval {
			t.Errorf("told %v after the pause", took)
		}
	})
}

// L1: whoever waits behind batches that each fail in time is told in time, too; and so is one whom nobody takes out of the queue, as
// while elections follow each other.
func TestStallCountsFromTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue()
		s := &stallDetector{queue: q}
		go runChecks(t.Context(), s)
		start := time.Now()
		s.begin(q.now(), nil)
		p := awaited(noop)
		if err := q.put(p); err != nil {
			t.Fatal(err)
		}
		time.Sleep(cluster.RequestTimeout - time.Second) // virtual
		s.end()                                          // the batch before it has failed
		batch := q.take(nil)
		s.begin(batch[0].queuedAt, batch)
		told(t, p)
		if took := time.Since(start); took > cluster.RequestTimeout+2*stallCheckInterval {
			t.Errorf("told after %v", took)
		}
	})
}

func runChecks(ctx context.Context, s *stallDetector) {
	for {
		select {
		case <-time.After(stallCheckInterval):
			s.check()
		case <-ctx.Done():
			return
		}
	}
}
