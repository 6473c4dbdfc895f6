//go:build linux && !race

package counts

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// countingNode is a node that counts its log entries. It runs in a synctest bubble, so there are no
// clock ticks unless the test sleeps.
type countingNode struct {
	*node.Node
	t *testing.T

	mu      sync.Mutex    // guards the fields below
	entries int           // entries applied
	bytes   int           // their total size
	busy    chan struct{} // if not nil, applying blocks until it is closed
}

func openCountingNode(t *testing.T) *countingNode {
	t.Helper()
	l := &countingNode{t: t}
	var err error
	l.Node, err = node.Open(t.Context(), node.Config{Simulation: &node.Simulation{Applied: l.applied}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	})
	return l
}

func (l *countingNode) applied(entry *raft.Log, _ func(func(*locktable.Table))) {
	l.mu.Lock()
	l.entries++
	l.bytes += len(entry.Data)
	busy := l.busy
	l.mu.Unlock()
	if busy != nil {
		<-busy
	}
}

// count returns the number and total size of the entries that f produces.
func (l *countingNode) count(f func()) (entries, bytes float64) {
	synctest.Wait()
	e, b := l.totals()
	f()
	synctest.Wait()
	e2, b2 := l.totals()
	return float64(e2 - e), float64(b2 - b)
}

func (l *countingNode) totals() (entries, bytes int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.entries, l.bytes
}

// pause blocks the node after its next entry until resume is called.
func (l *countingNode) pause() (resume func()) {
	busy := make(chan struct{})
	l.set(busy)
	return func() {
		l.set(nil)
		close(busy)
	}
}

func (l *countingNode) set(busy chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.busy = busy
}

// acquire acquires a lock, waiting if necessary, and returns the lock key.
func (l *countingNode) acquire(name string) string {
	key := harness.NewKey()
	a := &command.Acquire{Name: name, Key: key, Ttl: int64(30 * time.Second), Wait: -1}
	if o, err := l.Acquire(l.t.Context(), a, node.Policy{}); err != nil || o.Code != locktable.Granted {
		l.t.Errorf("acquire: code %d, %v", o.Code, err)
	}
	return key
}

func (l *countingNode) do(want locktable.Code, c *command.Command) {
	if o, err := l.Propose(l.t.Context(), c); err != nil || o.Code != want {
		l.t.Errorf("code %d, want %d, %v", o.Code, want, err)
	}
}

func (l *countingNode) release(name, key string) {
	l.do(locktable.Released, command.FromRelease(&command.Release{Name: name, Key: key}))
}

func TestEntriesOfOneClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := openCountingNode(t)
		const cycles = 100
		entries, bytes := l.count(func() {
			for i := range cycles {
				name := fmt.Sprintf("lock-%08d", i)
				l.release(name, l.acquire(name))
			}
		})
		cycleEntries.check(t, entries/cycles)
		cycleBytes.check(t, bytes/cycles)
		key := l.acquire("renewed")
		entries, _ = l.count(func() {
			l.do(locktable.Renewed, command.FromRenew(&command.Renew{Name: "renewed", Key: key}))
		})
		renewEntries.check(t, entries)
	})
}

func TestEntriesOfAHandOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := openCountingNode(t)
		const waiters = 20
		first := l.acquire("db")
		keys := make(chan string, waiters)
		var all sync.WaitGroup
		for range waiters {
			all.Go(func() { keys <- l.acquire("db") })
			synctest.Wait()
		}
		entries, _ := l.count(func() {
			key := first
			for range waiters {
				l.release("db", key)
				key = <-keys
			}
		})
		all.Wait()
		handOffEntries.check(t, entries/waiters)
	})
}

// Commands that arrive while an entry is being written are batched into the next entry.
func TestEntriesOfManyClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := openCountingNode(t)
		entries, _ := l.acquireBatch(1000)
		batchEntries.check(t, entries)
		entries, bytes := l.acquireBatch(500)
		batchBytes.check(t, bytes/500)
		if entries != 1 {
			t.Errorf("500 commands took %v entries, want 1", entries)
		}
	})
}

// acquireBatch submits n acquires while the log is busy, and counts the resulting entries.
func (l *countingNode) acquireBatch(n int) (entries, bytes float64) {
	var all sync.WaitGroup
	resume := l.pause()
	all.Go(func() { l.acquire(fmt.Sprintf("first-of-%d", n)) })
	synctest.Wait()
	for i := range n {
		all.Go(func() { l.acquire(fmt.Sprintf("lock-%03d-%04d", n, i)) })
	}
	return l.count(func() {
		resume()
		all.Wait()
	})
}
