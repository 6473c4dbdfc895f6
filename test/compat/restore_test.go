//go:build linux && compat

package compat

import (
	"net/http"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// The previous release continues with the fencing tokens that the current restore has chosen, even
// if its own restore would have chosen others.
func TestPreviousReleaseServesARestoredDirectory(t *testing.T) {
	const heldKey = "heldheldheldheldheldheldheldheld"
	file := filepath.Join(t.TempDir(), "locks.backup")
	lost := newSingleServer(t)
	lost.start(t, previous)
	lost.awaitReady(t)
	held := lost[0].acquireToken(t, "held", heldKey)
	mustRun(t, previous.root, previous.binary, "backup", file, "--server", "http://"+lost[0].address)
	last := lost[0].acquireToken(t, "new", "lostlostlostlostlostlostlostlost")
	lost.stop(t, syscall.SIGKILL)

	for restore := 1; restore <= 2; restore++ {
		restored := newSingleServer(t)
		mustRun(t, current.root, current.binary, "restore", file, "--data-dir", restored[0].dataDir)
		restored.start(t, previous)
		restored.awaitReady(t)

		if got := restored[0].acquireToken(t, "held", heldKey); got != held {
			t.Errorf("restore %d: the lease has the fencing token %d, want %d", restore, got, held)
		}
		next := restored[0].acquireToken(t, "new", "nextnextnextnextnextnextnextnext")
		if next <= last {
			t.Errorf("restore %d: the fencing token %d follows %d", restore, next, last)
		}

		last = next
		restored.stop(t, syscall.SIGTERM)
	}
}

// The restore gives the job a run whose time is ahead of the backup's wall clock.
func TestPreviousReleaseRepeatsNoRunThatARestoreHasEnded(t *testing.T) {
	const period = 10 * time.Second
	file := filepath.Join(t.TempDir(), "locks.backup")
	runJob := func(n *node) string {
		out, _ := run(previous.root, previous.binary, "run", "--server", "http://"+n.address,
			"--once", "payout", "--every", period.String(), "--at-most-once", "--", "echo", "paid")
		return out
	}
	lost := newSingleServer(t)
	lost.start(t, previous)
	lost.awaitReady(t)
	runJob(lost[0])
	mustRun(t, previous.root, previous.binary, "backup", file, "--server", "http://"+lost[0].address)
	lost.stop(t, syscall.SIGKILL)
	time.Sleep(time.Until(time.Now().Truncate(period).Add(period)))

	restored := newSingleServer(t)
	mustRun(t, current.root, current.binary, "restore", file, "--data-dir", restored[0].dataDir)
	restored.start(t, previous)
	restored.awaitReady(t)
	var ended struct {
		Status string
		Slot   struct{ End time.Time }
	}
	restored[0].get(t, "/v1/tasks/payout", &ended)

	if ended.Status != "unknown" {
		t.Errorf("the job is %s, want unknown", ended.Status)
	}
	// On a slow machine, the next run may have become due meanwhile.
	if out := runJob(restored[0]); strings.Contains(out, "paid") && time.Now().Before(ended.Slot.End) {
		t.Errorf("the run was repeated: %s", out)
	}
}

// acquireToken acquires a lock for an hour, and returns the fencing token.
func (n *node) acquireToken(t *testing.T, name, lockKey string) uint64 {
	t.Helper()
	var grant struct{ Token uint64 }
	acquire := request{method: http.MethodPost, path: "/v1/locks/" + name, body: map[string]any{"key": lockKey, "ttl": 3600}}
	if err := n.call(acquire, &grant); err != nil {
		t.Fatal(err)
	}
	return grant.Token
}
