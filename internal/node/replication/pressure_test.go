package replication_test

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
)

// A full disk rejects whatever adds a lease or a session. The retry of an acquire that has been granted
// adds nothing, and its client must learn of the grant (S10).
func TestFullDiskRejectsOnlyNewState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var disks Disks
		n := OpenConfig(t, node.Config{Dir: "data", Simulation: disks.Simulation()})
		MustPropose(t, n, setValue("db", "a"), locktable.Granted)
		disks.Log("").Full.Store(true)

		for name, cmd := range map[string]*command.Command{
			"acquire": setValue("other", "b"),
			"session": command.FromOpenSession(&command.OpenSession{Id: Key("s"), Ttl: int64(time.Minute)}),
			"renewal or acquire": command.FromConditional(&command.Conditional{
				Name: "other", Metadata: "1", Ttl: int64(time.Minute), IfFree: AcquireCmd("other", "c", 0),
			}),
		} {
			if outcome, err := n.Propose(t.Context(), cmd); !errors.Is(err, node.ErrDiskFull) {
				t.Errorf("%s: got code %d, error %v; want ErrDiskFull", name, outcome.Code, err)
			}
		}
		MustPropose(t, n, setValue("db", "a"), locktable.Granted)
		MustPropose(t, n, releaseValue("db"), locktable.Released)
	})
}

func TestLongQueueRejectsAcquiresBeforeReleases(t *testing.T) {
	if testing.Short() {
		t.Skip("fills the queue")
	}
	synctest.Test(t, func(t *testing.T) {
		n := OpenConfig(t, node.Config{Dir: "data", Simulation: DirsInMemory()})
		cmds := slices.Repeat([]*command.Command{command.FromPoll(&command.Poll{})}, 65_535)
		batch := proposeAll(t, n, append(cmds, setValue("db", "a"), setValue("other", "b"), releaseValue("db"))...)
		assertCode(t, batch[65_535], locktable.Granted)
		if err := batch[65_536].Err; !errors.Is(err, node.ErrOverloaded) {
			t.Errorf("got error %v, want ErrOverloaded", err)
		}
		assertCode(t, batch[65_537], locktable.Released)
	})
}
