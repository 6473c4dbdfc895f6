//go:build linux && compat

package compat

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// exitNewerData is the exit code of a server whose data directory is from a newer version.
const exitNewerData = 12

// In a cluster, the third member stays on the previous release and so holds the cluster version
// back. The rollback must therefore work whichever cluster version the current server supports.
// That member is down before the first lease is written, so the other two can recover the leases
// only from their own data directories.
func TestClusterKeepsLeasesAcrossUpgradeAndRollback(t *testing.T) {
	t.Parallel()
	forEachHistory(t, func(t *testing.T, releases []tree, stop syscall.Signal) {
		cluster := newCluster(t, 3)
		nodes, oldNode := cluster[:2], cluster[2:]
		oldNode.start(t, previous)
		nodes.start(t, releases[0])
		cluster.awaitReady(t)
		version := oldNode[0].status(t).supportedBy(t, oldNode[0].name)
		eventually(t, func() error {
			if got := nodes[0].status(t).Version; got != version {
				return fmt.Errorf("the cluster version is %d, want %d", got, version)
			}
			return nil
		})
		oldNode.stop(t, syscall.SIGTERM)

		var leases ledger
		for i, release := range releases {
			if i > 0 {
				nodes.start(t, release)
				nodes.awaitReady(t)
			}
			leases.verifyAndExtend(t, nodes, i < len(releases)-1)
			if got := nodes[0].status(t).Version; got != version {
				t.Fatalf("the cluster version went from %d to %d although a member is old", version, got)
			}
			nodes.stop(t, stop)
		}
	})
}

// A single server raises the cluster version when it starts. If the previous release supports that
// version, it must open the data directory. If not, it must refuse to start and do no harm.
func TestSingleServerKeepsLeasesAcrossUpgradeAndRollback(t *testing.T) {
	probe := newSingleServer(t)
	probe.start(t, previous)
	probe.awaitReady(t)
	supportedByPrevious := probe[0].status(t).Version
	probe.stop(t, syscall.SIGTERM)

	forEachHistory(t, func(t *testing.T, releases []tree, stop syscall.Signal) {
		server := newSingleServer(t)
		var leases ledger
		version := 0
		for i, release := range releases {
			server.start(t, release)
			if release == previous && version > supportedByPrevious {
				t.Logf("the cluster version has risen to %d, so %s must refuse to start", version, previous.name)
				server[0].awaitExit(t, exitNewerData)
				continue
			}
			server.awaitReady(t)
			leases.verifyAndExtend(t, server, i < len(releases)-1)
			version = server[0].status(t).Version
			server.stop(t, stop)
		}
	})
}

// forEachHistory runs test for each order in which the releases take turns on a data directory, and
// each signal that ends a turn.
func forEachHistory(t *testing.T, test func(t *testing.T, releases []tree, stop syscall.Signal)) {
	for _, history := range []struct {
		name     string
		releases []tree
	}{
		{"previous-current-previous", []tree{previous, current, previous}},
		{"current-previous-current", []tree{current, previous, current}},
	} {
		t.Run(history.name+"/SIGTERM", func(t *testing.T) { test(t, history.releases, syscall.SIGTERM) })
		t.Run(history.name+"/SIGKILL", func(t *testing.T) { test(t, history.releases, syscall.SIGKILL) })
	}
}

// A lease is a lease that a server has acknowledged.
type lease struct {
	name, lockKey string
	fencingToken  uint64
}

// metadata has nearly the maximum size, to fill a log segment with few leases.
func (l lease) metadata() string { return strings.Repeat(l.lockKey, 4000/harness.KeyLength) }

// A ledger records what the servers have acknowledged, over all their restarts.
type ledger struct {
	held             []lease
	lastFencingToken uint64
}

const (
	// batchSize is the number of concurrent requests.
	batchSize = 64
	// maxBatches fill the largest default segment, of 16 MiB, twice.
	maxBatches = 128
)

// verifyAndExtend checks that nodes have the recorded leases, and then changes the leases. With
// rotate, it writes until the log of each node has continued in a new segment.
func (l *ledger) verifyAndExtend(t *testing.T, nodes group, rotate bool) {
	t.Helper()
	for _, n := range nodes {
		l.verify(t, n)
	}
	// Only a request shows that a lock key has survived, because no listing includes it. The leases
	// of a batch were written alike, so its first lease stands for them all.
	var sample []lease
	for batch := range slices.Chunk(l.held, batchSize) {
		sample = append(sample, batch[0])
	}
	concurrently(t, sample, nodes[0].renew)
	if rotate {
		l.fillSegment(t, nodes)
	}
	l.acquireBatch(t, nodes[0])

	// Release the oldest lease, which may be from the other release, and the newest, so that the
	// next server cannot derive the last fencing token from the leases that it finds.
	last := len(l.held) - 1
	concurrently(t, []lease{l.held[0], l.held[last]}, nodes[0].release)
	l.held = l.held[1:last]
}

// verify checks that n has exactly the recorded leases.
func (l *ledger) verify(t *testing.T, n *node) {
	t.Helper()
	found := n.holders(t)
	for _, want := range l.held {
		got := found[want.name]
		if len(got) != 1 {
			t.Fatalf("%v: lock %s has %d holders, want 1", n, want.name, len(got))
		}
		if got[0].FencingToken != want.fencingToken {
			t.Fatalf("%v: lock %s has the fencing token %d, want %d", n, want.name, got[0].FencingToken, want.fencingToken)
		}
		if got[0].Metadata != want.metadata() || got[0].TTL != leaseTTL {
			t.Fatalf("%v: the metadata or TTL of lock %s has changed: %+v", n, want.name, got[0])
		}
		delete(found, want.name)
	}
	if len(found) > 0 {
		t.Fatalf("%v: released locks are held again: %v", n, slices.Sorted(maps.Keys(found)))
	}
}

// fillSegment acquires locks until each of nodes has started a new log segment.
func (l *ledger) fillSegment(t *testing.T, nodes group) {
	t.Helper()
	before := map[*node]string{}
	for _, n := range nodes {
		before[n] = lastSegment(t, n)
	}
	hasNotRotated := func(n *node) bool { return lastSegment(t, n) == before[n] }
	for batches := 0; slices.ContainsFunc(nodes, hasNotRotated); batches++ {
		if batches == maxBatches {
			t.Fatalf("%v: no new log segment after %d acquires", nodes, maxBatches*batchSize)
		}
		l.acquireBatch(t, nodes[0])
	}
}

// lastSegment returns the path of the newest segment of n's write-ahead log.
func lastSegment(t *testing.T, n *node) string {
	t.Helper()
	segments, err := filepath.Glob(filepath.Join(n.dataDir, "log", "*.wal"))
	if err != nil || len(segments) == 0 {
		t.Fatalf("%v: found no log segment: %v", n, err)
	}
	return slices.Max(segments)
}

// acquireBatch acquires new locks, and checks that their fencing tokens exceed all earlier ones.
func (l *ledger) acquireBatch(t *testing.T, n *node) {
	t.Helper()
	batch := make([]lease, batchSize)
	for i := range batch {
		batch[i] = lease{name: fmt.Sprintf("lock-%d-%d", l.lastFencingToken, i), lockKey: harness.NewKey()}
	}
	concurrently(t, batch, n.acquire)
	slices.SortFunc(batch, func(a, b lease) int { return cmp.Compare(a.fencingToken, b.fencingToken) })
	for _, granted := range batch {
		if granted.fencingToken <= l.lastFencingToken {
			t.Fatalf("%v: granted the fencing token %d after %d", n, granted.fencingToken, l.lastFencingToken)
		}
		l.lastFencingToken = granted.fencingToken
	}
	l.held = append(l.held, batch...)
}

// concurrently sends request for all leases at once, so that they share syncs.
func concurrently(t *testing.T, leases []lease, request func(*lease) error) {
	t.Helper()
	errs := make([]error, len(leases))
	var requests sync.WaitGroup
	for i := range leases {
		requests.Go(func() { errs[i] = request(&leases[i]) })
	}
	requests.Wait()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// leaseTTL, in seconds, outlasts the test.
const leaseTTL = 24 * 60 * 60

// A holder is a lease as the HTTP API reports it.
type holder struct {
	FencingToken uint64 `json:"token"`
	Metadata     string
	TTL          float64
}

// acquire acquires l and sets its fencing token.
func (n *node) acquire(l *lease) error {
	var granted holder
	body := map[string]any{"key": l.lockKey, "ttl": leaseTTL, "metadata": l.metadata()}
	err := n.call(request{method: http.MethodPost, path: "/v1/locks/" + l.name, body: body}, &granted)
	l.fencingToken = granted.FencingToken
	return err
}

func (n *node) renew(l *lease) error {
	body := map[string]any{"key": l.lockKey}
	return n.call(request{method: http.MethodPost, path: "/v1/locks/" + l.name + "/renew", body: body}, new(any))
}

func (n *node) release(l *lease) error {
	return n.call(request{method: http.MethodDelete, path: "/v1/locks/" + l.name, lockKey: l.lockKey}, new(any))
}

// holders returns the holders of all locks in use, by lock name.
func (n *node) holders(t *testing.T) map[string][]holder {
	t.Helper()
	holders := map[string][]holder{}
	query := url.Values{"limit": {"1000"}}
	for {
		var page struct {
			Locks []struct {
				Name    string
				Holders []holder
			}
			Cursor string
		}
		n.get(t, "/v1/locks?"+query.Encode(), &page)
		for _, lock := range page.Locks {
			holders[lock.Name] = lock.Holders
		}
		if page.Cursor == "" {
			return holders
		}
		query.Set("cursor", page.Cursor)
	}
}
