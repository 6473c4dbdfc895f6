package storage

import (
	"os"
	"path/filepath"
	"testing"
)

func mustFlow(t *testing.T, path string) *flow {
	t.Helper()
	w, err := startFlow(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = w.Close() })
	return w
}

// Every full step is submitted for writeback, and writeback lags by at most two steps.
func TestFlowFollowsTheFile(t *testing.T) {
	w := mustFlow(t, filepath.Join(t.TempDir(), "state"))
	for part := range 40 {
		if _, err := w.Write(make([]byte, 300_000)); err != nil {
			t.Fatal(err)
		}
		size := int64(part+1) * 300_000
		if w.size != size || w.begun != size/flowStep*flowStep || w.begun-w.ended > 2*flowStep || w.ended > w.begun {
			t.Fatalf("after %d bytes: %+v", size, w)
		}
	}
	if w.ended == 0 {
		t.Error("Write never waited for writeback")
	}
}

func TestFlowOverAnother(t *testing.T) {
	path := filepath.Join(t.TempDir(), "state")
	if err := os.WriteFile(path, make([]byte, 3*flowStep), fileMode); err != nil {
		t.Fatal(err)
	}
	w := mustFlow(t, path)
	if _, err := w.Write([]byte("short")); err != nil {
		t.Fatal(err)
	}
	if err := w.cut(nil); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(path); err != nil || string(got) != "short" {
		t.Fatalf("%d bytes, %v", len(got), err)
	}
}
