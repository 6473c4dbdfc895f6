//go:build linux

package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"
)

// A waiter is granted an expired lock, and never early. That it is not late is checked in virtual time,
// in internal/node/waiter.
func TestExpiryReachesWaiters(t *testing.T) {
	t.Parallel()
	const samples, clients, ttl = 20, 5, 250 * time.Millisecond
	s := start(t, options{})
	ctx, cancel := context.WithTimeout(t.Context(), soon)
	defer cancel()
	inParallel(clients, samples, func(i int) {
		name := fmt.Sprintf("%sExpiry%d", canaryName, i)
		hold := s.tryAcquire(ctx, name, request{TTL: ttl.Seconds()})
		next := s.tryAcquire(ctx, name, request{TTL: 600, Wait: 3600})
		if !hold.ok() || !next.ok() {
			t.Error(hold, next)
		} else if d := next.received.Sub(hold.sent); d < ttl {
			t.Errorf("granted %v after the lock was requested with a ttl of %v", d, ttl)
		}
	})
}

// TestRenewalPreventsExpiry renews a short lease for several TTLs while another client waits.
func TestRenewalPreventsExpiry(t *testing.T) {
	t.Parallel()
	const name, ttl = canaryName + "Renewed", 600 * time.Millisecond
	s := start(t, options{})
	first := s.tryAcquire(context.Background(), name, request{TTL: ttl.Seconds()})
	g := decode[grant](t, first)
	p := s.startWaiter(name, request{TTL: 600, Wait: 60})
	tick := time.NewTicker(ttl / 6)
	defer tick.Stop()
	sent := first.sent // when the last acknowledged request was sent
	for range 15 {
		<-tick.C
		r := s.post(lockPath(name)+"/renew", map[string]any{"key": g.Key})
		if !r.ok() {
			if d := r.received.Sub(sent); d < ttl {
				t.Errorf("lost %v after the previous renewal was sent, with a ttl of %v", d, ttl)
			}
			break // the machine stalled for longer than the TTL
		}
		sent = r.sent
	}
	next := p.result(t, soon)
	if d := next.received.Sub(sent); !next.ok() || d < ttl {
		t.Errorf("granted %v after the last renewal was sent, with a ttl of %v: %v", d, ttl, next)
	}
}

// TestOtherMonotonicClock simulates a reboot by restarting the server in a time namespace whose
// monotonic clock is ten days ahead. Leases must neither expire nor lengthen.
func TestOtherMonotonicClock(t *testing.T) {
	t.Parallel()
	const tenDays = "864000"
	wrap := []string{"unshare", "--time", "--monotonic", tenDays, "--boottime", tenDays, "--fork", "--kill-child"}
	if out, err := exec.Command(wrap[0], append(wrap[1:], "true")...).CombinedOutput(); err != nil {
		t.Skipf("SKIP: no time namespaces here: %v: %s", err, out)
	}
	s := start(t, options{})
	started := time.Now()
	g := s.acquire(canaryName, request{Key: newKey(), TTL: 600})
	for _, w := range [][]string{wrap, nil} {
		s.kill()
		o := s.options
		o.wrap = w
		s = start(t, o)
		if shifted(t, s.pid()) != (w != nil) {
			t.Fatalf("under %v the server runs in the wrong time namespace", w)
		}
		view := s.show(canaryName)
		if !view.Held || view.Holders[0].Token != g.Token {
			t.Fatalf("under %v: %+v", w, view)
		}
		if left := view.Holders[0].ExpiresIn; left > 600 || left < 600-time.Since(started).Seconds() {
			t.Errorf("under %v: expires in %v s", w, left)
		}
	}
}

// shifted reports whether a process runs in the shifted time namespace.
func shifted(t *testing.T, pid int) bool {
	t.Helper()
	offsets, err := os.ReadFile(fmt.Sprintf("/proc/%d/timens_offsets", pid))
	if err != nil {
		t.Fatal(err)
	}
	return strings.Contains(string(offsets), "864000")
}
