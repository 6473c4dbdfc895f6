// Package plainclients keeps nodes busy with clients of the text API and of Redis that never retry,
// and counts the harm that they see. All Redis clients use the same value, so a release that takes
// effect twice ends another client's lease.
package plainclients

import (
	"crypto/tls"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// clientsPerProtocol is the number of clients of each protocol on each node. The first one shares its
// lock with the other nodes' first ones.
const clientsPerProtocol = 3

// Node says how to reach one node, or a proxy.
type Node struct {
	HTTP   string      // host and port
	Redis  string      // host and port, or "" for no Redis clients
	TLS    *tls.Config // nil for plain text
	APIKey string      // optional
}

// Report is what the clients have seen.
type Report struct {
	// Errors are the requests that have failed. A client stops at its first.
	Errors []string
	// Violations are the responses that contradict the guarantees.
	Violations []string
	// Stranded are the locks that are still held although all clients have stopped.
	Stranded []string
}

// Load is a group of running clients.
type Load struct {
	nodes    []Node
	holders  map[string]*atomic.Int32 // by lock name
	progress []*atomic.Int64          // of each client; see AwaitProgress
	stopping atomic.Bool
	running  sync.WaitGroup

	mu     sync.Mutex // guards report
	report Report
}

// stopped is the progress of a client that has stopped.
const stopped = -1

// Start starts clients on each node. The names of their locks start with prefix.
func Start(prefix string, nodes ...Node) *Load {
	load := &Load{nodes: nodes, holders: map[string]*atomic.Int32{}}
	for n, node := range nodes {
		for i := range clientsPerProtocol {
			suffix := "shared"
			if i > 0 {
				suffix = fmt.Sprintf("%d-%d", n, i)
			}
			load.start(newTextClient(node), prefix+"-text-"+suffix, i == 0)
			if node.Redis != "" {
				load.start(&redisClient{node: node}, prefix+"-redis-"+suffix, i == 0)
			}
		}
	}
	return load
}

func (l *Load) start(c client, lock string, shared bool) {
	if l.holders[lock] == nil {
		l.holders[lock] = &atomic.Int32{}
	}
	holders := l.holders[lock]
	progress := &atomic.Int64{}
	l.progress = append(l.progress, progress)

	l.running.Go(func() {
		defer progress.Store(stopped)
		defer c.close()
		for !l.stopping.Load() && l.cycle(c, lock, shared, holders) {
			progress.Add(1)
		}
	})
}

// cycle tries to acquire a lock, and releases it. It returns false if the client must stop.
func (l *Load) cycle(c client, lock string, shared bool, holders *atomic.Int32) bool {
	key, err := c.acquire(lock)
	switch {
	case err != nil:
		return l.note(&l.report.Errors, "acquire of %s: %v", lock, err)
	case key == "" && !shared:
		return l.note(&l.report.Violations, "%s is held although its only client has released it", lock)
	case key == "":
		time.Sleep(time.Millisecond)
		return true
	}

	if holders.Add(1) > 1 {
		l.note(&l.report.Violations, "%s has two holders", lock)
	}
	time.Sleep(time.Millisecond)
	holders.Add(-1)

	released, err := c.release(lock, key)
	switch {
	case err != nil:
		return l.note(&l.report.Errors, "release of %s: %v", lock, err)
	case !released:
		return l.note(&l.report.Violations, "the lease on %s had ended before its release", lock)
	}
	return true
}

// note adds a line to one of the report's lists, and returns false.
func (l *Load) note(list *[]string, format string, args ...any) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	*list = append(*list, fmt.Sprintf(format, args...))
	return false
}

// AwaitProgress waits until each client has made a few more attempts, or has stopped.
func (l *Load) AwaitProgress() {
	const attempts = 3
	targets := make([]int64, len(l.progress))
	for i, progress := range l.progress {
		targets[i] = progress.Load() + attempts
	}
	for i, progress := range l.progress {
		for made := progress.Load(); made != stopped && made < targets[i]; made = progress.Load() {
			time.Sleep(time.Millisecond)
		}
	}
}

// Stop lets the clients finish their cycles, and then looks for stranded locks by acquiring them.
func (l *Load) Stop() Report {
	l.stopping.Store(true)
	l.running.Wait()

	probe := newTextClient(l.nodes[0])
	defer probe.close()
	for lock := range l.holders {
		if key, err := probe.acquire(lock); err != nil {
			l.note(&l.report.Errors, "final acquire of %s: %v", lock, err)
		} else if key == "" {
			l.note(&l.report.Stranded, "%s", lock)
		}
	}
	return l.report
}
