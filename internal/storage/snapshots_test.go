package storage

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// onlySnapshots returns a Store on fs that has no log.
func onlySnapshots(t *testing.T, fs fileSystem) *Store {
	t.Helper()
	g := newQuietGuard(fs)
	snaps, err := openSnapshots(t.TempDir(), slog.New(slog.DiscardHandler), g)
	must(t, err)
	return &Store{g: g, snaps: snaps, snapshotDir: snaps}
}

// startSnapshot returns a snapshot at index that has been written but not closed.
func startSnapshot(t *testing.T, s *Store, index uint64) raft.SnapshotSink {
	t.Helper()
	sink, err := s.Snapshots().Create(raft.SnapshotVersionMax, index, 9, raft.Configuration{}, 1, nil)
	must(t, err)
	_, err = sink.Write([]byte("unfinished"))
	must(t, err)
	return sink
}

func TestCancelledSnapshotIsDiscarded(t *testing.T) {
	onDisk := onlySnapshots(t, unsynced{})
	for name, s := range map[string]*Store{"on disk": onDisk, "volatile": OpenVolatile(Options{})} {
		snapshot(t, s, 100, []byte("state"))
		sink := startSnapshot(t, s, 200)

		must(t, sink.Cancel())
		must(t, sink.Close())

		if index, state := readSnapshot(t, s); index != 100 || string(state) != "state" {
			t.Errorf("%s: got snapshot %d with %q, want the earlier one", name, index, state)
		}
	}
	if left, err := readDir(onDisk.snapshotDir.dir); len(left) != 1 {
		t.Errorf("got %v, %v, want only the earlier snapshot", left, err)
	}
}

// The watchdog would stop the server over an operation that stayed in flight.
func TestSnapshotThatDoesNotFitLeavesNothingBehind(t *testing.T) {
	s := onlySnapshots(t, &failingFS{fail: func(_, name string) error {
		if name == metaJSON {
			return syscall.ENOSPC
		}
		return nil
	}})

	err := startSnapshot(t, s, 100).Close()

	if !errors.Is(err, syscall.ENOSPC) || s.Err() != nil {
		t.Errorf("got %v, and the Store has the error %v; want ENOSPC and none", err, s.Err())
	}
	if left := listing(t, s.snapshotDir.dir); left != "" {
		t.Errorf("left behind:\n%s", left)
	}
	if op, _ := s.g.oldest(time.Now()); op != "" {
		t.Errorf("%q is still in flight", op)
	}
}

// overlayfs cannot rename a directory that comes from a container image.
func TestObsoleteSnapshotThatCannotBeRenamedIsDeleted(t *testing.T) {
	fs := new(failingFS)
	s := onlySnapshots(t, fs)
	oldest := snapshot(t, s, 100, []byte("from the image"))
	fs.fail = func(call, name string) error {
		if call == "rename" && name == oldest {
			return syscall.EXDEV
		}
		return nil
	}

	snapshot(t, s, 200, []byte("state"))
	snapshot(t, s, 300, []byte("state"))

	if !isMissing(filepath.Join(s.snapshotDir.dir, oldest)) {
		t.Error("the obsolete snapshot is still there")
	}
}

// Another process can fill the system's file table, which says nothing about the snapshot.
func TestFullFileTableDoesNotFailStore(t *testing.T) {
	s := onlySnapshots(t, unsynced{})
	err := s.snapshotDir.unreadable("1-2-3", &os.PathError{Op: "open", Path: stateFile, Err: syscall.ENFILE})
	if !errors.Is(err, syscall.ENFILE) || s.Err() != nil {
		t.Errorf("got %v, and the Store has the error %v; want ENFILE and none", err, s.Err())
	}
}

// A snapshot from an early version has no meta.check, so only its name vouches for its metadata.
func TestSnapshotWhoseMetadataContradictsItsNameIsCorrupt(t *testing.T) {
	for name, c := range map[string]struct{ intact, flipped string }{
		"ID":      {`"ID":"2-100-`, `"ID":"2-101-`},
		"index":   {`"Index":100`, `"Index":101`},
		"term":    {`"Term":2`, `"Term":3`},
		"version": {`"Version":1`, `"Version":0`},
	} {
		s := onlySnapshots(t, unsynced{})
		dir := filepath.Join(s.snapshotDir.dir, snapshot(t, s, 100, []byte("state")))
		must(t, os.Remove(filepath.Join(dir, checksumFile)))
		edit(t, filepath.Join(dir, metaJSON), func(b []byte) []byte {
			return bytes.Replace(b, []byte(c.intact), []byte(c.flipped), 1)
		})

		if valid, seen, err := s.snapshotDir.verify(); valid != 0 || seen != 100 || err != nil {
			t.Errorf("%s: snapshot %d is valid and %d was seen (%v), want 0 and 100", name, valid, seen, err)
		}
	}
}

// Only a directory can be a snapshot, even a renamed one.
func TestFilesAmongSnapshotsAreIgnored(t *testing.T) {
	s := onlySnapshots(t, unsynced{})
	snapshot(t, s, 100, []byte("state"))
	for _, name := range []string{".DS_Store", "2027-101-31"} {
		must(t, os.WriteFile(filepath.Join(s.snapshotDir.dir, name), nil, fileMode))
	}

	if valid, seen, err := s.snapshotDir.verify(); valid != 100 || seen != 100 || err != nil {
		t.Errorf("snapshot %d is valid and %d was seen (%v), want 100 for both", valid, seen, err)
	}
}
