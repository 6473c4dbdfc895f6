package locktable

import (
	"bytes"
	"errors"
	"testing"
)

// A snapshot is written while further entries are applied, and must show the state at its start. This
// runs each script with a snapshot that starts before each step, and is written after it.
func TestGoldenDuringSnapshot(t *testing.T) {
	for _, f := range scripts(t) {
		t.Run(scriptName(f), func(t *testing.T) {
			s := newTableScript(scriptLevel(f))
			s.onEntry = nil // TestGolden checks the invariants and the replay
			s.replay = func() error { return nil }

			table := s.subject.(*Table)
			before := table.Hash()
			open := table.Snapshot()
			runScriptWith(t, f, s, func() error {
				if _, err := snapshotBytes(open, 100); err != nil {
					return err
				}
				if !bytes.Equal(open.Sum(), before[:]) {
					return errors.New("the step has changed a snapshot that began before it")
				}

				table = s.subject.(*Table) // the step may have restored it
				before = table.Hash()
				open = table.Snapshot()
				return nil
			})
		})
	}
}
