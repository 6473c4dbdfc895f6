package fsm_test

import (
	"bytes"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/legacy"
	"github.com/doubledutch-lock/doubledutch/internal/node/fsm"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
)

var watched = fsm.Batch{Sender: 300, Sequence: 2}

// watchEntry applies an entry with the given label, whose two commands are granted and rejected.
func watchEntry(t *testing.T, label fsm.Label) *fsm.Watch {
	machine := fsm.New(fsm.Options{Schema: command.Current, Fatal: func(err error) { t.Error(err) }})
	data, err := command.Encode(command.NewEntry(1, 1, []*command.Command{
		command.FromAcquire(AcquireCmd("db", "a", 0)),
		command.FromAcquire(AcquireCmd("db", "b", 0)),
	}))
	if err != nil {
		t.Fatal(err)
	}

	watch := machine.StartWatch(watched)
	outcomes, _ := machine.Apply(&raft.Log{Index: 1, Term: 1, Data: data, Extensions: label}).([]locktable.Outcome)
	if len(outcomes) != 2 || outcomes[0].Code != locktable.Granted {
		t.Errorf("the label %x has changed the outcomes to %v", label, outcomes)
	}
	return watch
}

// Other releases read these bytes.
func TestLabelEncoding(t *testing.T) {
	label := fsm.NewLabel([]fsm.Run{{Batch: watched, Position: 3, Index: 4, Count: 5}})
	if want := []byte{1, 0xac, 0x02, 2, 3, 4, 5}; !bytes.Equal(label, want) {
		t.Errorf("got %x, want %x", label, want)
	}
}

func TestWatchRecordsOnlyItsOwnBatch(t *testing.T) {
	for name, other := range map[string]fsm.Batch{
		"other sender":  {Sender: 301, Sequence: 2},
		"earlier batch": {Sender: 300, Sequence: 1},
	} {
		t.Run(name, func(t *testing.T) {
			watch := watchEntry(t, fsm.NewLabel([]fsm.Run{
				{Batch: other, Position: 0, Index: 0, Count: 1},
				{Batch: watched, Position: 5, Index: 1, Count: 1},
			}))

			if _, applied := watch.Outcome(0); applied {
				t.Error("the watch has the other batch's outcome")
			}
			if outcome, _ := watch.Outcome(5); outcome.Code != locktable.Held {
				t.Errorf("got code %d, want the second command's code", outcome.Code)
			}
		})
	}
}

func TestWatchIsCompleteOnlyAfterValidLabels(t *testing.T) {
	valid := fsm.NewLabel([]fsm.Run{{Batch: watched, Count: 2}})
	for _, c := range []struct {
		name     string
		label    fsm.Label
		complete bool
	}{
		{"own batch", valid, true},
		{"nothing forwarded", fsm.NewLabel(nil), true},
		{"no label", nil, false},
		{"later format", fsm.Label{2}, false},
		{"truncated", valid[:len(valid)-1], false},
		{"beyond the entry", fsm.NewLabel([]fsm.Run{{Batch: watched, Index: 1, Count: 2}}), false},
		{"starts after the entry", fsm.NewLabel([]fsm.Run{{Batch: watched, Index: 3, Count: 1}}), false},
	} {
		if got := watchEntry(t, c.label).Complete(); got != c.complete {
			t.Errorf("%s: got complete %v, want %v", c.name, got, c.complete)
		}
	}
}

// The commands of a void entry have certainly had no effect, so the follower may resend them.
func TestWatchStaysCompleteAfterAVoidEntry(t *testing.T) {
	machine := fsm.New(fsm.Options{Schema: command.Current, Fatal: func(err error) { t.Error(err) }})
	machine.ApplyUnlogged(1, []*command.Command{command.FromRaise(&command.Raise{Version: legacy.VersionVoidEntries})})
	data, err := command.Encode(command.NewEntry(1, 1, []*command.Command{TryLockCmd("db")}))
	if err != nil {
		t.Fatal(err)
	}

	watch := machine.StartWatch(watched)
	machine.Apply(&raft.Log{Index: 2, Term: 2, Data: data, Extensions: fsm.NewLabel([]fsm.Run{{Batch: watched, Count: 1}})})

	if _, applied := watch.Outcome(0); applied || !watch.Complete() {
		t.Errorf("got applied %t and complete %t, want false and true", applied, watch.Complete())
	}
}

// watchEntry checks that no label affects the lock table.
func FuzzLabel(f *testing.F) {
	f.Add([]byte(fsm.NewLabel([]fsm.Run{{Batch: watched, Position: 1, Count: 2}})))
	f.Add([]byte(fsm.NewLabel([]fsm.Run{{Batch: watched, Index: 1, Count: 1<<64 - 1}})))
	f.Add(append([]byte{1}, bytes.Repeat([]byte{0xff}, 11)...))
	f.Fuzz(func(t *testing.T, label []byte) { watchEntry(t, label) })
}

func TestWatchForgetsEarlierPositions(t *testing.T) {
	data, err := command.Encode(command.NewEntry(1, 1, []*command.Command{TryLockCmd("a"), TryLockCmd("b")}))
	if err != nil {
		t.Fatal(err)
	}

	// A follower can get the leader's response before or after it applies the entry.
	for _, forgetsFirst := range []bool{false, true} {
		machine := fsm.New(fsm.Options{Schema: command.Current, Fatal: func(err error) { t.Error(err) }})
		watch := machine.StartWatch(watched)
		if forgetsFirst {
			watch.Forget(1)
		}
		machine.Apply(&raft.Log{Index: 1, Term: 1, Data: data, Extensions: fsm.NewLabel([]fsm.Run{{Batch: watched, Count: 2}})})
		watch.Forget(1)

		_, hasFirst := watch.Outcome(0)
		_, hasSecond := watch.Outcome(1)
		if hasFirst || !hasSecond {
			t.Errorf("forgets first: %v: has the first outcome: %v, and the second: %v", forgetsFirst, hasFirst, hasSecond)
		}
	}
}
