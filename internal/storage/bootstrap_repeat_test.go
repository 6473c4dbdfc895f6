package storage

import (
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// interruptedRestore returns a directory as a restore leaves it that is killed while it verifies.
func interruptedRestore(t *testing.T) (killed layout) {
	t.Helper()
	dir := t.TempDir()
	seed := seedOf([]byte("first"))
	seed.Verify = func(*View) error {
		killed = layout(copyDir(t, dir))
		return nil
	}
	_, err := Bootstrap(options(t, dir), seed)
	must(t, err)
	return killed
}

// restoreWithCrashes restores state to disk. Before each sync and rename, it passes to crashed what
// a kill would leave there, and what a power loss would.
func restoreWithCrashes(t *testing.T, disk *fakeDisk, state string, crashed func(step string, left *fakeDisk)) {
	random := rand.New(rand.NewPCG(1, 2))
	type crash struct {
		step string
		left *fakeDisk
	}
	var crashes []crash
	disk.before = func(call string) error {
		crashes = append(crashes,
			crash{"kill at " + call, disk.afterKill()},
			crash{"power loss at " + call, disk.afterPowerLoss(func() bool { return random.IntN(2) == 0 })})
		return nil
	}

	seed := seedOf([]byte(state))
	seed.Verify = func(*View) error {
		defer func() { disk.before = nil }() // only the removal of the marker follows
		return disk.before("verification")
	}
	_, err := Bootstrap(Options{Dir: disk.dir, fs: disk}, seed)
	must(t, err)

	for _, crash := range crashes {
		crashed(crash.step, crash.left)
		crash.left.discard()
	}
}

// restoredState returns the content of the only snapshot in dir.
func restoredState(dir string) (string, error) {
	view, err := OpenReadOnly(Options{Dir: dir})
	if err != nil {
		return "", err
	}
	defer func() { _ = view.Close() }()

	snapshots, err := view.Snapshots()
	if err != nil || len(snapshots) != 1 {
		return "", errors.Join(err, errors.New("want exactly one snapshot"))
	}
	reader, err := view.Snapshot(snapshots[0].ID)
	if err != nil {
		return "", err
	}
	state, err := io.ReadAll(reader)
	return string(state), errors.Join(err, reader.Close())
}

// Wherever a restore crashes, and wherever its repeat does, a server finds a complete state or
// rejects the directory, and one more restore succeeds.
func TestRestoreCanBeRepeatedAfterCrashAtEachStep(t *testing.T) {
	if testing.Short() {
		t.Skip("restores about a hundred times")
	}

	check := func(step, dir string, mayBeEmpty bool) {
		switch state, err := restoredState(dir); {
		case errors.Is(err, ErrRestoreInterrupted):
		case errors.Is(err, ErrNoData) && mayBeEmpty:
		case err != nil || !slices.Contains([]string{"first", "second"}, state):
			t.Fatalf("%s: a server finds %q, %v", step, state, err)
		}

		if _, err := Bootstrap(Options{Dir: dir, fs: unsynced{}}, seedOf([]byte("last"))); err != nil {
			t.Fatalf("%s: the repeat failed: %v", step, err)
		}
		if state, err := restoredState(dir); state != "last" {
			t.Fatalf("%s: the repeat restored %q, %v", step, state, err)
		}
	}

	restoreWithCrashes(t, newFakeDisk(t), "first", func(first string, left *fakeDisk) {
		mayBeEmpty := left.root.synced.entries[RestoreMarker] == nil

		// This crash leaves the most for the repeat to remove.
		if first == "kill at verification" {
			restoreWithCrashes(t, left.afterKill(), "second", func(second string, left *fakeDisk) {
				check(first+", then "+second, left.dir, false)
			})
		}
		check(first, left.dir, mayBeEmpty)
	})
}

func TestRestoreCanBeRepeatedIfOnlyItsMarkerExists(t *testing.T) {
	dir := t.TempDir()
	must(t, os.WriteFile(layout(dir).restoreMarker(), newIdentity("first").encode(), fileMode))

	_, err := Bootstrap(options(t, dir), seedOf([]byte("second")))
	must(t, err)

	if state, err := restoredState(dir); state != "second" {
		t.Errorf("the directory has %q, %v", state, err)
	}
}

func TestRepeatedRestoreSparesRealData(t *testing.T) {
	write := func(path string, content []byte) { must(t, os.WriteFile(path, content, fileMode)) }
	for name, change := range map[string]func(dir layout){
		"a finished restore":     func(dir layout) { must(t, os.Remove(dir.restoreMarker())) },
		"a server has opened it": func(dir layout) { mustClose(t, mustOpen(t, options(t, string(dir)))) },
		"another format file":    func(dir layout) { write(dir.format(), newIdentity("other").encode()) },
		"a marker without an ID": func(dir layout) { write(dir.restoreMarker(), nil) },
		"an unrelated file":      func(dir layout) { write(dir.path("photo"), nil) },
		"a file among snapshots": func(dir layout) { write(dir.path("snapshots/2026-01-31.backup"), nil) },
		"a segment":              func(dir layout) { write(dir.path("log/1.wal"), nil) },
		"a segment but no format": func(dir layout) {
			write(dir.path("log/1.wal"), nil)
			must(t, errors.Join(os.Remove(dir.format()), os.Remove(dir.marker())))
		},
	} {
		dir := string(interruptedRestore(t))
		change(layout(dir))
		before := listing(t, dir)

		if _, err := Bootstrap(options(t, dir), seedOf(nil)); !errors.Is(err, ErrHasData) {
			t.Errorf("%s: got %v, want ErrHasData", name, err)
		}
		if after := listing(t, dir); after != before {
			t.Errorf("%s: the directory changed from\n%s\nto\n%s", name, before, after)
		}
	}
}

func TestRepeatedRestoreSparesRunningRestore(t *testing.T) {
	dir := t.TempDir()
	seed := seedOf([]byte("first"))
	var concurrent error
	seed.Verify = func(*View) error {
		_, concurrent = Bootstrap(options(t, dir), seedOf([]byte("second")))
		return nil
	}
	_, err := Bootstrap(options(t, dir), seed)
	must(t, err)

	if !errors.Is(concurrent, ErrLocked) {
		t.Errorf("got %v, want ErrLocked", concurrent)
	}
	if state, err := restoredState(dir); state != "first" {
		t.Errorf("the directory has %q, %v", state, err)
	}
}

func TestRepeatedRestoreKeepsSnapshotsOnTheirVolume(t *testing.T) {
	dir := interruptedRestore(t)
	volume := filepath.Join(t.TempDir(), "snapshots")
	must(t, os.Rename(dir.snapshots(), volume))
	must(t, os.Symlink(volume, dir.snapshots()))

	_, err := Bootstrap(options(t, string(dir)), seedOf([]byte("second")))
	must(t, err)

	if target, err := os.Readlink(dir.snapshots()); target != volume {
		t.Errorf("the link is gone: %v", err)
	}
	if state, err := restoredState(string(dir)); state != "second" {
		t.Errorf("the directory has %q, %v", state, err)
	}
}
