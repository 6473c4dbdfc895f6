//go:build linux && compat

package compat

import (
	"net/http"
	"path/filepath"
	"syscall"
	"testing"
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
	mustRun(t, previous.root, previous.binary, "backup", file, "--server", lost[0].address)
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
