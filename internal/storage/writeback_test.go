package storage

import (
	"os"
	"path/filepath"
	"testing"
)

func mustOpenWriteback(t *testing.T, path string) *writebackFile {
	t.Helper()
	w, err := openWriteback(testGuard(), path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = w.Close() })
	return w
}

// Every full step is submitted for writeback, and writeback lags by at most two steps.
func TestWritebackKeepsUpWithWrites(t *testing.T) {
	w := mustOpenWriteback(t, filepath.Join(t.TempDir(), "state"))
	for part := range 40 {
		if _, err := w.Write(make([]byte, 300_000)); err != nil {
			t.Fatal(err)
		}
		size := int64(part+1) * 300_000
		if w.size != size || w.submitted != size/writebackStep*writebackStep || w.submitted-w.flushed > 2*writebackStep || w.flushed > w.submitted {
			t.Fatalf("after %d bytes: %+v", size, w)
		}
	}
	if w.flushed == 0 {
		t.Error("Write never waited for writeback")
	}
}

func TestWritebackOverwritesAndTruncates(t *testing.T) {
	path := filepath.Join(t.TempDir(), "state")
	if err := os.WriteFile(path, make([]byte, 3*writebackStep), fileMode); err != nil {
		t.Fatal(err)
	}
	w := mustOpenWriteback(t, path)
	if _, err := w.Write([]byte("short")); err != nil {
		t.Fatal(err)
	}
	if err := w.truncate(); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(path); err != nil || string(got) != "short" {
		t.Fatalf("%d bytes, %v", len(got), err)
	}
}
