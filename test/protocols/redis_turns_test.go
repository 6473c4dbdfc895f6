//go:build linux && clients

package protocols

import (
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// TestTurns: clients of Redis, which ask again and again, get a lock for which others wait in the queue.
func TestTurns(t *testing.T) {
	const work = 20 * time.Millisecond
	t.Run("one server", func(t *testing.T) { takeTurns(t, 3, 150, work, serve(t)) })
	t.Run("three nodes", func(t *testing.T) {
		nodes := serveCluster(t)
		takeTurns(t, 3, 150, work, nodes[0].host, nodes[1].host, nodes[2].host)
	})
	// A client that stood in the queue for 50 ms would be away each time that the lock falls free.
	t.Run("pauses in step with the work", func(t *testing.T) { takeTurns(t, 1, 20, 300*time.Millisecond, serve(t)) })
}

// takeTurns has as many clients of each kind work under one lock, and compares how often each has.
func takeTurns(t *testing.T, kind int, turns int64, work time.Duration, hosts ...string) {
	const pause = 100 * time.Millisecond // that of redis-py
	ttl := strconv.FormatInt(max(5*time.Second, 30*work).Milliseconds(), 10)
	var all sync.WaitGroup
	var total atomic.Int64
	asking, waiting := make([]int, kind), make([]int, kind)
	did := func(n *int) {
		time.Sleep(work)
		total.Add(1)
		*n++
	}
	for i := range kind {
		host := hosts[i%len(hosts)]
		w := dialRedis(t, host, "2")
		all.Go(func() {
			for total.Load() < turns {
				value := fmt.Sprintf("%d of %d", asking[i], i)
				if w.do("SET", "fair", value, "NX", "PX", ttl) != "+OK" {
					time.Sleep(pause)
					continue
				}
				did(&asking[i])
				w.expect(":1", "DELEX", "fair", "IFEQ", value)
			}
		})
		all.Go(func() {
			for total.Load() < turns {
				key := httpGet(t, host, "getLock/fair/5?timeout=60")
				did(&waiting[i])
				httpGet(t, host, "releaseLock/fair/"+key)
			}
		})
	}
	all.Wait()
	t.Logf("turns of clients that ask again and again: %v, that wait: %v", asking, waiting)
	if 4*slices.Min(asking) < slices.Max(waiting) { // half as many are to be expected
		t.Errorf("those who ask had %v turns, those who wait %v", asking, waiting)
	}
}

// TestBriefWait: a client that is refused while others want the lock, too, is answered soon, at once if it has more to say, and has nothing then.
func TestBriefWait(t *testing.T) {
	host := serve(t)
	w := dialRedis(t, host, "2")
	key := httpGet(t, host, "getLock/brief/60")
	set := []string{"SET", "brief", "mine", "NX", "PX", "60000"}
	script := []string{"EVAL", "if redis.call('exists', KEYS[1]) == 1 then return nil end return redis.call('set', KEYS[1], ARGV[1])", "1", "brief", "mine"}
	// soonest is how long the refusal of a command takes at least when the client says more after so long.
	soonest := func(command []string, more time.Duration) time.Duration {
		best := time.Hour
		for range 20 {
			start := time.Now()
			w.send(command...)
			if more > 0 {
				time.Sleep(more)
				w.send("PING")
			}
			if got := w.reply(); got != "$-1" {
				t.Fatalf("got %s", got)
			}
			if best = min(best, time.Since(start)); more > 0 && w.reply() != "+PONG" {
				t.Fatal("no answer to the second command")
			}
		}
		return best
	}
	for _, command := range [][]string{set, script} {
		if took := soonest(command, 0); took < 50*time.Millisecond {
			t.Errorf("%q: the client did not stand in the queue: it had its answer after %v", command, took)
		}
	}
	for _, more := range []time.Duration{1, 20 * time.Millisecond} {
		if took := soonest(set, more); took > 45*time.Millisecond {
			t.Errorf("a command that comes %v later is held up for %v", more, took-more)
		}
	}
	httpGet(t, host, "releaseLock/brief/"+key)
	w.expect(":0", "EXISTS", "brief")
}
