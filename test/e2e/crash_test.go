//go:build linux

package e2e

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"
)

// TestKillAtEachSync runs a workload on a server with existing locks, and kills the server when one
// of its threads makes its Nth fsync, for N from 1 to 60. Everything that was acknowledged must
// survive the restart.
func TestKillAtEachSync(t *testing.T) {
	t.Parallel()
	needStrace(t)
	old := newFixture(t)
	hits := sweep(t, 60, func(t *testing.T, n int) syncHit { return killAtSync(t, n, old) })
	starting, running, acks := countHits(t, hits)
	if starting+running < 55 || running < 40 || acks < 200 {
		t.Errorf("too few kills: %d during startup, %d while serving, %d acknowledgements", starting, running, acks)
	}
	for _, h := range hits {
		if h.n == 1 && !h.starting {
			t.Error("N=1 did not kill the server during startup")
		}
	}
}

// TestKillAtEachSyncOfTheFirstStart is TestKillAtEachSync with a new data directory.
func TestKillAtEachSyncOfTheFirstStart(t *testing.T) {
	t.Parallel()
	needStrace(t)
	hits := sweep(t, 30, func(t *testing.T, n int) syncHit { return killAtSync(t, n, fixture{}) })
	if starting, running, _ := countHits(t, hits); starting < 10 || starting+running < 25 {
		t.Errorf("too few kills: %d during startup, %d while serving", starting, running)
	}
}

// sweepWorkers is the number of subtests that run concurrently.
const sweepWorkers = 3

// sweep runs f as a subtest for N from 1 to last.
func sweep(t *testing.T, last int, f func(t *testing.T, n int) syncHit) []syncHit {
	var mu sync.Mutex // guards hits
	var hits []syncHit
	numbers := make(chan int)
	var group sync.WaitGroup
	for range sweepWorkers {
		group.Go(func() {
			for n := range numbers {
				t.Run(fmt.Sprintf("N=%d", n), func(t *testing.T) {
					hit := f(t, n)
					mu.Lock()
					defer mu.Unlock()
					hits = append(hits, hit)
				})
			}
		})
	}
	for n := range last {
		numbers <- n + 1
	}
	close(numbers)
	group.Wait()
	return hits
}

// A syncHit records when a server was killed.
type syncHit struct {
	n        int  // the per-thread count passed to strace
	killed   bool // the injection killed the server
	starting bool // it was not ready yet
	sync     int  // the fsync count across all threads
	acks     int  // writes acknowledged before the kill
}

func killAtSync(t *testing.T, n int, old fixture) syncHit {
	trace, wrap := traceSyncs(t, fmt.Sprintf("signal=SIGKILL:when=%d", n))
	o := options{wrap: wrap, dir: old.copy(t)}
	s := launch(t, o)
	hit := syncHit{n: n}
	w := &workload{s: s}
	if hit.starting = !s.comesUp(); !hit.starting {
		w = drive(s)
	}
	if hit.killed = !w.over.Load(); hit.killed {
		if code := s.exit(soon); code != -int(syscall.SIGKILL) {
			t.Errorf("the server exited with %d", code)
		}
	} else {
		s.kill()
	}
	hit.sync, hit.acks = len(trace.syncs(t)), len(w.acks)
	w.leases = append(w.leases, old.leases...)
	w.highest = max(w.highest, old.highest)
	w.verify(t, s.restart())
	return hit
}

// countHits counts the kills during and after startup, and the acknowledged writes.
func countHits(t *testing.T, hits []syncHit) (starting, running, acks int) {
	t.Helper()
	var positions []int
	for _, h := range hits {
		acks += h.acks
		switch {
		case !h.killed:
			t.Logf("N=%d was never reached", h.n)
			continue
		case h.starting:
			starting++
		default:
			running++
		}
		positions = append(positions, h.sync)
	}
	slices.Sort(positions)
	t.Logf("killed %d times during startup and %d times while serving, after %d acknowledgements in all; counted over all threads, at the syncs %v",
		starting, running, acks, slices.Compact(positions))
	return starting, running, acks
}

// A fixture is a stopped server's data directory and the leases that it must contain.
type fixture struct {
	dir     string // "" for no directory
	leases  []*lease
	highest uint64
}

func newFixture(t *testing.T) fixture {
	t.Helper()
	s := start(t, options{})
	old := fixture{dir: s.dir}
	for i := range 5 {
		c := &lease{name: fmt.Sprintf("%sOld%d", canaryName, i), key: newKey(), state: acked, ttl: 3600, renewed: time.Now()}
		c.token = s.acquire(c.name, request{Key: c.key, TTL: c.ttl}).Token
		old.leases = append(old.leases, c)
		old.highest = c.token
	}
	s.stop()
	return old
}

// copy returns a copy of the directory, or "" if there is none.
func (old fixture) copy(t *testing.T) string {
	t.Helper()
	if old.dir == "" {
		return ""
	}
	return copyDir(t, old.dir)
}

// copyDir copies a data directory, turning trailing zeros into sparse regions.
func copyDir(t *testing.T, from string) string {
	t.Helper()
	to := filepath.Join(t.TempDir(), "data")
	err := filepath.WalkDir(from, func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		rest, err := filepath.Rel(from, path)
		if err != nil {
			return err
		}
		if e.IsDir() {
			return os.Mkdir(filepath.Join(to, rest), 0o700)
		}
		data, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(to, rest), bytes.TrimRight(data, "\x00"), 0o600); err != nil {
			return err
		}
		return os.Truncate(filepath.Join(to, rest), int64(len(data)))
	})
	if err != nil {
		t.Fatal(err)
	}
	return to
}
