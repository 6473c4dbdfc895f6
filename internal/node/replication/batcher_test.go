package replication

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// putLater puts n commands into q, the first at once and the others one every d.
func putLater(t *testing.T, q *queue, n int, d time.Duration) {
	for i := range n {
		if i > 0 {
			time.Sleep(d)
		}
		if err := q.put(&request{cmd: &command.Command{}, limit: maxQueued}); err != nil {
			t.Error(err)
		}
	}
}

// crowded returns a batcher that has seen n commands at a time, in batches that took took.
func crowded(q *queue, n int, took time.Duration) *batcher {
	g := newBatcher(q)
	g.senders, g.lastTook = float64(n), took
	return g
}

// gathered lets the commands come, one every d, and returns how long g waited and how many it found.
func gathered(t *testing.T, g *batcher, n int, d time.Duration) (waited time.Duration, found int) {
	go putLater(t, g.queue, n, d)
	synctest.Wait()
	began := time.Now()
	g.wait()
	waited = time.Since(began)
	found = len(g.queue.take(nil))
	time.Sleep(time.Duration(n) * d) // until all have come
	g.queue.take(nil)
	return waited, found
}

func TestGather(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		name        string
		crowd, come int
		took, every time.Duration
		waits       time.Duration
		finds       int
	}{
		{name: "nobody has come", crowd: 20, come: 0, took: ms, waits: 0, finds: 0},
		{name: "most come back soon", crowd: 20, come: 20, took: 4 * ms, every: ms / 10, waits: 17 * ms / 10, finds: 18},
		{name: "as long as the last batch took, and half of that", crowd: 20, come: 20, took: ms, every: ms / 4, waits: 3 * ms / 2, finds: 6},
		{name: "not for long, however long the last one took", crowd: 20, come: 20, took: time.Second, every: ms, waits: maxBatchDelay, finds: int(maxBatchDelay / ms)},
		{name: "not for a few", crowd: 8, come: 8, took: 4 * ms, every: ms / 10, waits: 0, finds: 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := crowded(newQueue(), c.crowd, c.took)
				waited, found := gathered(t, g, c.come, c.every)
				if waited != c.waits {
					t.Errorf("waited for %v, want %v", waited, c.waits)
				}
				// What comes in the very moment in which the time is up may be found or not.
				if found != c.finds && found != c.finds+1 {
					t.Errorf("found %d commands, want %d", found, c.finds)
				}
			})
		})
	}
}

// Two waits in vain are followed by a rest, each further one by another, until a wait was worth it.
func TestGatherRests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := crowded(newQueue(), 20, time.Millisecond)
		waits := func(n int, every time.Duration) bool {
			waited, _ := gathered(t, g, n, every)
			return waited > 0
		}
		vain := func() bool { return waits(2, time.Hour) }
		rest := func() {
			t.Helper()
			for i := range batchCooldown {
				if vain() {
					t.Fatalf("batch %d of the rest waited", i)
				}
			}
		}
		twice := func(when string) {
			t.Helper()
			for range 2 {
				if !vain() {
					t.Fatal("no wait ", when)
				}
			}
		}
		twice("at first")
		rest()
		if !vain() {
			t.Fatal("no wait after the rest")
		}
		rest()
		if !waits(20, time.Microsecond) {
			t.Fatal("no wait after the second rest")
		}
		twice("after one that was worth it")
		rest()
	})
}

// What was expected follows what comes.
func TestGatherForgets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := crowded(newQueue(), 100, time.Millisecond)
		for range 10 {
			g.done(1, time.Now())
		}
		if waited, _ := gathered(t, g, 2, time.Hour); waited != 0 {
			t.Errorf("waited for %v, though one command came at a time", waited)
		}
		for range 10 {
			g.done(30, time.Now().Add(-time.Millisecond))
		}
		if waited, _ := gathered(t, g, 2, time.Hour); waited != 3*time.Millisecond/2 {
			t.Errorf("waited for %v, though many came at a time", waited)
		}
	})
}

// A pipelining client cannot send more until it has its responses, so the batcher must not wait for
// as many further commands as the client's batch contained.
func TestGroupCountsAsOneSender(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue()
		g := newBatcher(q)
		for _, size := range []int{64, 64, 64, 64, 10} {
			group := new(groupPool).get(size)
			for i := range group.requests {
				group.requests[i].cmd, group.requests[i].limit = noop, maxQueued
			}
			q.putGroup(group)
			start := time.Now()
			if g.wait(); time.Since(start) != 0 {
				t.Errorf("batch of %d commands was delayed by %v, want 0", size, time.Since(start))
			}
			g.done(countSenders(q.take(nil)), start.Add(-time.Millisecond))
		}
		if n := q.senderCount(); n != 0 {
			t.Errorf("empty queue has %d senders", n)
		}
	})
}
