//go:build linux

package e2e

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

// TestSnapshot writes until the server takes a snapshot and compacts its log. It then kills the
// server, and checks recovery from both the intact and a corrupted snapshot.
func TestSnapshot(t *testing.T) {
	t.Parallel()
	const clients, most = 64, 60_000
	old := fixture{}
	s := start(t, options{})
	for i := range 20 {
		c := &lease{name: fmt.Sprintf("%sKept%d", canaryName, i), key: newKey(), state: acked, ttl: 3600, renewed: time.Now()}
		c.token = s.acquire(c.name, request{Key: c.key, TTL: c.ttl}).Token
		old.leases = append(old.leases, c)
	}
	queued := s.startWaiters(old.leases[0].name, 1, request{TTL: 600, Wait: 600})[0]
	ballast := strings.Repeat("m", 4000)
	taken := func() bool { return strings.Contains(s.err.String(), `"msg":"snapshot taken"`) }
	var enough atomic.Bool
	inParallel(clients, most, func(i int) {
		if i%500 == 0 && taken() {
			enough.Store(true)
		}
		if enough.Load() {
			return
		}
		name := fmt.Sprintf("%sBallast%d", canaryName, i) // expires immediately
		if r := s.tryAcquire(context.Background(), name, request{Key: newKey(), TTL: 0.001, Metadata: ballast}); !r.ok() {
			t.Errorf("acquire %d: %v", i, r)
		}
	})
	if !taken() {
		t.Fatal("no snapshot was taken")
	}
	old.highest = s.acquire(canaryName+"Last", request{}).Token
	s.kill()
	old.dir = s.dir
	corruptSnapshots(t, old)

	s = s.restart()
	w := &workload{s: s, leases: old.leases, highest: old.highest}
	w.verify(t, s)
	h := decode[holdsView](t, s.holds(queued.key))
	if h.Held || len(h.Locks) != 1 || h.Locks[0].Position != 1 {
		t.Errorf("the queue position was restored as %+v", h)
	}
}

// corruptSnapshots flips a bit in each snapshot file in turn. The server must either recover all
// its state from the log or refuse to start.
func corruptSnapshots(t *testing.T, old fixture) {
	t.Helper()
	corrupted := 0
	for _, file := range filesOf(t, old.dir) {
		if !strings.HasPrefix(file, "snapshots/") {
			continue
		}
		corrupted++
		dir := old.copy(t)
		flip(t, filepath.Join(dir, file))
		s := launch(t, options{dir: dir})
		if s.comesUp() {
			w := &workload{s: s, leases: old.leases, highest: old.highest}
			w.verify(t, s)
			s.kill()
			t.Logf("%s: recovered", filepath.Base(file))
			continue
		}
		if code := s.exit(soon); code != exitcode.StorageDamaged {
			t.Errorf("%s: the server exited with %d", file, code)
		}
		t.Logf("%s: refused to start", filepath.Base(file))
	}
	if corrupted < 2 {
		t.Errorf("the snapshots have only %d files", corrupted)
	}
}
