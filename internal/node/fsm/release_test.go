package fsm

import (
	"runtime"
	"testing"
	"weak"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// A node opens a snapshot for each checksum, every few seconds. If the table kept them, its memory
// and the cost of every change would grow for as long as the node runs.
func TestTableForgetsAReleasedSnapshot(t *testing.T) {
	f := New(Options{Schema: command.Current})
	snap := f.openSnapshot()
	state := weak.Make(snap.state)

	snap.Release()
	runtime.GC()
	if state.Value() != nil {
		t.Error("the released snapshot is still in memory")
	}
	runtime.KeepAlive(f)
}
