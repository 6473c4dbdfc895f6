//go:build linux

package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/stall"
)

// When an fsync fails, the server exits without acknowledging any write that depended on it.
func TestFailedSyncIsFatal(t *testing.T) {
	t.Parallel()
	needStrace(t)
	old := newFixture(t)
	for _, when := range []int{20, 33, 47} {
		t.Run(fmt.Sprintf("when=%d", when), func(t *testing.T) { failSync(t, when, old) })
	}
}

func failSync(t *testing.T, when int, old fixture) {
	trace, wrap := traceSyncs(t, fmt.Sprintf("error=EIO:when=%d", when))
	s := start(t, options{wrap: wrap, dir: old.copy(t)})
	w := drive(s)
	if code := s.exit(soon); code != exitcode.StorageFailed {
		t.Fatalf("the server exited with %d, want %d", code, exitcode.StorageFailed)
	}
	if !strings.Contains(s.err.String(), "input/output error") {
		t.Error("the log does not say what failed")
	}
	if len(w.acks) == 0 { // the exact number depends on which threads call fsync
		t.Error("the sync failed before anything was acknowledged")
	}
	checkLastAcks(t, trace.syncs(t), w.acks)
	w.leases = append(w.leases, old.leases...)
	w.verify(t, s.restart())
}

// checkLastAcks checks that no request sent after the last successful fsync was acknowledged.
func checkLastAcks(t *testing.T, syncs []syncCall, acks []reply) {
	t.Helper()
	var lastGood time.Time
	injected := false
	for _, y := range syncs {
		if y.injected {
			injected = true
			break
		}
		lastGood = y.started.Add(y.took)
	}
	if !injected {
		t.Fatal("no sync was made to fail")
	}
	for _, a := range acks {
		if a.sent.After(lastGood) {
			t.Errorf("acknowledged, although no sync has succeeded since it was sent: %v", a)
		}
	}
}

// An fsync failure during the first startup is fatal, and the next startup succeeds.
func TestFailedSyncDuringStartup(t *testing.T) {
	t.Parallel()
	needStrace(t)
	for _, when := range []int{1, 4, 8} {
		_, wrap := traceSyncs(t, fmt.Sprintf("error=EIO:when=%d", when))
		s := launch(t, options{wrap: wrap})
		if s.comesUp() {
			t.Fatalf("when=%d: the server started despite a failed fsync", when)
		}
		if code := s.exit(soon); code != exitcode.StorageFailed {
			t.Errorf("when=%d: the server exited with %d, want %d", when, code, exitcode.StorageFailed)
		}
		if !strings.Contains(s.err.String(), "input/output error") {
			t.Errorf("when=%d: the message does not say what failed", when)
		}
		s.restart().acquire(canaryName, request{})
	}
}

// When an fsync hangs, the server stops being ready, and exits after --hang-timeout.
func TestStalledDisk(t *testing.T) {
	t.Parallel()
	needStrace(t)
	old := newFixture(t)
	stall.RepeatIfStalled(t, 4*time.Second, func(timeout time.Duration) error { return hangSync(t, timeout, old) })
}

// hangSync returns an error if it has missed the time in which the server was not ready.
func hangSync(t *testing.T, timeout time.Duration, old fixture) error {
	trace := &syncTrace{file: filepath.Join(t.TempDir(), "trace")}
	s := start(t, options{wrap: harness.HangSync(trace.file, 25), dir: old.copy(t), args: []string{"--hang-timeout", timeout.String()}})
	w := make(chan *workload, 1)
	go func() { w <- drive(s) }()

	unready := false
	harness.EventuallyWithin(t, 2*soon, "the server logs its fatal error", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), timeout) // an exiting server keeps its connections
		defer cancel()
		unready = unready || s.do(ctx, http.MethodGet, "/readyz", "").status == http.StatusServiceUnavailable
		return strings.Contains(s.err.String(), fmt.Sprintf(`"exit_code":%d`, exitcode.StorageHung))
	})
	gaveUp := time.Now()
	syncs := trace.syncs(t)
	i := slices.IndexFunc(syncs, func(y syncCall) bool { return y.injected })
	if i < 0 {
		t.Fatal("no sync was delayed")
	}
	hung := syncs[i]
	if took := gaveUp.Sub(hung.started); took < timeout {
		t.Errorf("gave up after %v", took)
	}
	if err := harness.EndTrace(hung.thread); err != nil {
		t.Fatal(err)
	}
	if code := s.exit(soon); code != exitcode.StorageHung {
		t.Errorf("the server exited with %d, want %d", code, exitcode.StorageHung)
	}
	acks := <-w
	for _, a := range acks.acks {
		if a.sent.After(hung.started) {
			t.Errorf("acknowledged while the disk hung: %v", a)
		}
	}
	acks.leases = append(acks.leases, old.leases...)
	acks.verify(t, s.restart())
	if !unready {
		return errors.New("/readyz never returned 503")
	}
	return nil
}

// On a full disk, renewals and releases succeed, and new locks are rejected until space is freed.
func TestFullDisk(t *testing.T) {
	t.Parallel()
	disk := smallDisk(t, 64<<20)
	s := start(t, options{dir: disk + "/data"})
	held := make([]grant, 50)
	for i := range held {
		held[i] = s.acquire(fmt.Sprintf("%sHeld%d", canaryName, i), request{Key: newKey(), TTL: 600})
	}
	session := newKey()
	if r := s.post("/v1/sessions", map[string]any{"id": session, "ttl": 600}); !r.ok() {
		t.Fatal(r)
	}
	pending := s.startWaiter(held[0].Name, request{TTL: 600, Wait: 300})
	s.awaitQueue(held[0].Name, 1, soon)

	free := fill(t, disk)
	var rejected reply
	tries := 0
	harness.Eventually(t, "new locks are rejected", func() bool {
		tries++
		rejected = s.tryAcquire(context.Background(), fmt.Sprintf("%sTry%d", canaryName, tries), request{})
		return !rejected.ok()
	})
	if p := problemOf(t, rejected, http.StatusInsufficientStorage); p.Code != "disk_full" || rejected.header.Get("Retry-After") == "" {
		t.Errorf("a new lock on a full disk: %v", rejected)
	}
	if r := s.get("/getLock/" + canaryName + "New2"); r.status != http.StatusInsufficientStorage || !r.isGetLockError() {
		t.Errorf("a text API acquire on a full disk: %v", r)
	}
	if p := problemOf(t, s.post("/v1/sessions", map[string]any{}), http.StatusInsufficientStorage); p.Code != "disk_full" {
		t.Errorf("a new session on a full disk: %v", p)
	}
	renewAndRelease(t, s, held, session)
	if g := decode[grant](t, pending.result(t, soon)); g.Token <= held[len(held)-1].Token {
		t.Errorf("the waiter has token %d", g.Token)
	}

	free()
	var again reply
	harness.Eventually(t, "new locks are granted", func() bool {
		again = s.tryAcquire(context.Background(), canaryName+"New", request{Key: newKey()})
		return again.ok()
	})
	if s.isGone() {
		t.Fatal("the server exited")
	}
	s.kill()
	s = s.restart()
	if view := s.show(canaryName + "New"); !view.Held || view.Holders[0].Token != again.token() {
		t.Errorf("after the restart: %+v", view)
	}
}

// renewAndRelease renews the leases and the session repeatedly, and then releases the leases.
func renewAndRelease(t *testing.T, s *server, held []grant, session string) {
	t.Helper()
	for round := range 10 {
		for _, g := range held {
			if r := s.post(lockPath(g.Name)+"/renew", map[string]any{"key": g.Key, "ttl": 700}); !r.ok() {
				t.Fatalf("round %d: renew on a full disk: %v", round, r)
			}
		}
		if r := s.post("/v1/sessions/"+session+"/renew", map[string]any{}); !r.ok() {
			t.Fatalf("round %d: renew the session on a full disk: %v", round, r)
		}
	}
	for _, g := range held {
		r := s.tryAcquire(context.Background(), g.Name, request{Key: g.Key, TTL: 600})
		if r.token() != g.Token {
			t.Errorf("a retry on a full disk: %v", r)
		}
		s.release(g.Name, g.Key)
	}
}
