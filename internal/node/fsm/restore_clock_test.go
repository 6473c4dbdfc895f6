package fsm_test

import (
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
)

// restoreTime is the clock of an ordinary restore.
var restoreTime = time.Date(2027, time.March, 4, 5, 6, 7, 0, time.UTC)

// openRestored restores a backup, and opens the new node.
func openRestored(t *testing.T, backup []byte, options node.BootstrapOptions) *Node {
	t.Helper()
	options.Dir = t.TempDir()
	if _, err := mustReadBackup(t, backup).Bootstrap(options); err != nil {
		t.Fatal(err)
	}
	return Open(t, options.Dir)
}

// nextToken grants a lock, which must be free, and returns the fencing token.
func nextToken(t *testing.T, n *Node, name string) uint64 {
	t.Helper()
	return MustAcquire(t, n, AcquireCmd(name, name, 0), locktable.Granted).Token
}

func TestSecondRestoreOfOneBackup(t *testing.T) {
	backup := mustBackUp(t, Open(t, ""))
	inCenturies := restoreTime.AddDate(500, 0, 0)

	for name, test := range map[string]struct {
		first, second node.BootstrapOptions
		rises         bool
	}{
		"in the same second": {
			first:  node.BootstrapOptions{Now: restoreTime},
			second: node.BootstrapOptions{Now: restoreTime.Add(2 * time.Millisecond)},
			rises:  true,
		},
		"with the same minimum epoch": {
			first:  node.BootstrapOptions{Now: restoreTime, Epoch: 5},
			second: node.BootstrapOptions{Now: restoreTime.Add(time.Hour), Epoch: 5},
			rises:  true,
		},
		"with a clock that is ahead": {
			first:  node.BootstrapOptions{Now: restoreTime},
			second: node.BootstrapOptions{Now: inCenturies},
			rises:  true,
		},
		"after a restore without a clock": {
			second: node.BootstrapOptions{Now: restoreTime},
			rises:  true,
		},

		// The manual lists these exceptions, and their remedy.
		"with a clock that is behind": {
			first:  node.BootstrapOptions{Now: restoreTime},
			second: node.BootstrapOptions{Now: restoreTime.Add(-time.Hour)},
		},
		"in a lower epoch": {
			first:  node.BootstrapOptions{Now: restoreTime, Epoch: 2},
			second: node.BootstrapOptions{Now: inCenturies},
		},
		"after over 1,000 grants a second": {
			first:  node.BootstrapOptions{Now: restoreTime},
			second: node.BootstrapOptions{Now: restoreTime.Add(time.Millisecond)},
		},
		"in a higher epoch, whatever the clocks say": {
			first:  node.BootstrapOptions{Now: inCenturies},
			second: node.BootstrapOptions{Now: time.Unix(0, 0), Epoch: 2},
			rises:  true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			first := openRestored(t, backup, test.first)
			nextToken(t, first, "a")
			last := nextToken(t, first, "b")

			next := nextToken(t, openRestored(t, backup, test.second), "a")

			if rises := next > last; rises != test.rises {
				t.Errorf("the fencing token %d follows %d; want a rise: %v", next, last, test.rises)
			}
		})
	}
}

// A backup knows the fencing tokens of its own cluster, so its restore does not depend on a clock.
func TestRestoreExceedsTheBackupOfAClusterWhoseClockWasAhead(t *testing.T) {
	backup := mustBackUp(t, Open(t, ""))
	lost := openRestored(t, backup, node.BootstrapOptions{Now: restoreTime.AddDate(500, 0, 0)})
	newerBackup := mustBackUp(t, lost)
	last := nextToken(t, lost, "a")

	next := nextToken(t, openRestored(t, newerBackup, node.BootstrapOptions{Now: time.Unix(0, 0)}), "a")

	if next <= last {
		t.Errorf("the fencing token %d follows %d", next, last)
	}
}
