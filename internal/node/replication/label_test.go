package replication

import (
	"bytes"
	"testing"

	"github.com/doubledutch-lock/doubledutch/internal/node/fsm"
)

func TestLabelHasOneRunForEachSeriesOfCommands(t *testing.T) {
	first, second := fsm.Batch{Sender: 1, Sequence: 5}, fsm.Batch{Sender: 2, Sequence: 5}
	batch := []*request{
		{source: first, position: 0},
		{source: first, position: 1},
		{source: second, position: 2}, // another batch
		{source: second, position: 4}, // after a rejected command
		{},                            // the leader's own
		{source: second, position: 5},
	}

	got := labelOf(batch, 1)

	want := fsm.NewLabel([]fsm.Run{
		{Batch: first, Position: 0, Index: 1, Count: 2},
		{Batch: second, Position: 2, Index: 3, Count: 1},
		{Batch: second, Position: 4, Index: 4, Count: 1},
		{Batch: second, Position: 5, Index: 6, Count: 1},
	})
	if !bytes.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
