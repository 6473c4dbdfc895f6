//go:build linux

package run

import (
	"context"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/client"
)

// countsTerms is a command that ends half a second after the first TERM, and says how many came.
const countsTerms = `n=0; trap 'n=$((n+1))' TERM; echo ready
until [ $n -gt 0 ]; do sleep 0.05; done
for i in 1 2 3 4 5 6 7 8 9 10; do sleep 0.05; done
echo "TERM came $n times"`

// Service managers and CI servers send TERM to every process of a job: the command gets one, as it does if only run gets it.
func TestOneTerm(t *testing.T) {
	t.Parallel()
	_, address := serve(t, "127.0.0.1:0")
	for _, all := range []bool{true, false} {
		p := verb(t, address, "one", countsTerms)
		eventually(t, "the command is ready", func() bool { return strings.Contains(p.out.String(), "ready\n") })
		if all {
			guardian := p.guardian()
			_ = syscall.Kill(children(t, guardian)[0], syscall.SIGTERM)
			_ = syscall.Kill(guardian, syscall.SIGTERM)
		}
		p.signal(syscall.SIGTERM)
		p.ends(0, "TERM came 1 times")
	}
}

// Every row of the table "When run ends" in docs/guides/run.md.
func TestEndOfRun(t *testing.T) {
	t.Parallel()
	_, address := serve(t, "127.0.0.1:0")
	c := newClient(t, address)
	// free tells whether the lock is free at once; else it must be in time.
	free := func(within time.Duration) bool {
		t.Helper()
		lease, err := c.TryLock(t.Context(), "x")
		atOnce := err == nil
		if !atOnce {
			ctx, cancel := context.WithTimeout(t.Context(), within)
			defer cancel()
			if lease, err = c.Lock(ctx, "x"); err != nil {
				t.Fatalf("not free within %v: %v", within, err)
			}
		}
		if err := lease.Unlock(t.Context()); err != nil {
			t.Error(err)
		}
		return atOnce
	}
	for _, s := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGKILL} {
		p := verb(t, address, "x --ttl 3s", "echo ready; exec sleep 60")
		eventually(t, "the command is ready", func() bool { return strings.Contains(p.out.String(), "ready\n") })
		p.signal(s)
		if code := p.code(); code == 0 {
			t.Errorf("ended by %v, it says that all is well", s)
		}
		if free(10*time.Second) != (s != syscall.SIGKILL) {
			t.Errorf("after %v the lock is free: %v", s, s == syscall.SIGKILL)
		}
	}
	for _, s := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGKILL} {
		held, err := c.Lock(t.Context(), "x", client.Owner("somebody"))
		if err != nil {
			t.Fatal(err)
		}
		p := verb(t, address, "x", "echo never")
		awaitQueue(t, address, "x")
		p.signal(s)
		p.code()
		if info, err := c.Get(t.Context(), "x"); err != nil || s != syscall.SIGKILL && info.QueueLength > 0 {
			t.Errorf("after %v its place is left: %+v, %v", s, info, err)
		}
		if err := held.Unlock(t.Context()); err != nil {
			t.Error(err)
		}
		free(11 * time.Second) // 5, on a slow machine
	}
}
