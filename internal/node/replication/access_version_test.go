package replication

import (
	"testing"
)

// The leader checks one version for a whole batch, so that must be the oldest. Background commands
// have none.
func TestBatchCarriesItsOldestAccessVersion(t *testing.T) {
	for _, row := range []struct {
		name     string
		versions []uint64
		want     uint64
	}{
		{"oldest first", []uint64{3, 4}, 3},
		{"oldest last", []uint64{4, 3}, 3},
		{"background command first", []uint64{0, 3}, 3},
		{"background command last", []uint64{3, 0}, 3},
		{"only background commands", []uint64{0, 0}, 0},
	} {
		var batch []*request
		for _, version := range row.versions {
			batch = append(batch, &request{cmd: noop, accessVersion: version})
		}
		if got := new(Replicator).nextForward(batch).GetForward().GetAccess(); got != row.want {
			t.Errorf("%s: got version %d, want %d", row.name, got, row.want)
		}
	}
}

// Two changes can be confirmed through different nodes, and their confirmations overtake each other.
func TestLateConfirmationDoesNotUndoALaterOne(t *testing.T) {
	var r Replicator
	r.confirmedAccess.raise(5)
	r.confirmedAccess.raise(4)
	if !r.isAccessOutdated(4) {
		t.Error("version 4 is accepted after version 5 was confirmed")
	}
}
