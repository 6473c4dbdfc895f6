package storage

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

func TestLostPathNamesWhatTheNextStartNeeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var recorder logRecorder
		o := options(t, filepath.Join(t.TempDir(), "data"))
		o.Logger = recorder.logger()
		s := mustOpen(t, o)
		fill(t, s, 1, 120, 40)
		id := snapshot(t, s, 50, []byte("state"))
		aside := filepath.Join(t.TempDir(), "aside")
		needed := append(segments(t, string(s.dir)), string(s.dir), s.dir.format(), s.dir.meta(), filepath.Join(s.dir.snapshots(), id))
		for _, path := range needed {
			must(t, os.Rename(path, aside))
			time.Sleep(2 * presenceInterval)
			if got := s.LostPath(); got != path {
				t.Errorf("got %q, want %s", got, path)
			}
			must(t, os.Rename(aside, path))
			time.Sleep(2 * presenceInterval)
			if got := s.LostPath(); got != "" {
				t.Errorf("%s is back, but got %s", path, got)
			}
		}
		must(t, errors.Join(os.Remove(s.dir.lock()), s.Log().DeleteRange(1, 110)))
		for index := range uint64(retainedSnapshots) {
			snapshot(t, s, 110+index, []byte("state"))
		}
		time.Sleep(2 * presenceInterval)
		if got := s.LostPath(); got != "" {
			t.Errorf("got %s, which is not needed", got)
		}
		for _, message := range []string{"was removed", "is complete again"} {
			if n := recorder.count(message); n != len(needed) {
				t.Errorf("logged %q %d times, want once for each of %d paths", message, n, len(needed))
			}
		}
	})
}

func TestLostPathNamesSnapshotFromBeforeTheStart(t *testing.T) {
	w := newWorkload(t, 1, t.TempDir(), unsynced{})
	w.run(start)
	path := filepath.Join(w.s.dir.snapshots(), snapshot(t, w.s, 50, []byte("state")))
	w.run(restart)
	defer w.abandon()

	must(t, os.RemoveAll(path))
	w.s.checkPresence()

	if got := w.s.LostPath(); got != path {
		t.Errorf("got %q, want %s", got, path)
	}
}

// The operator has moved a running server's directory, and put another one in its place.
func TestStoreDoesNotWriteToAReplacedDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := options(t, filepath.Join(t.TempDir(), "data"))
		other := mustOpen(t, options(t, t.TempDir()))
		must(t, other.SetNote(Provisional, ""))
		mustClose(t, other)
		for name, end := range map[string]func(*Store) error{
			"shutdown":     (*Store).Close,
			"truncation":   func(s *Store) error { return errors.Join(s.Log().DeleteRange(5, 20), s.Close()) },
			"new note":     func(s *Store) error { return errors.Join(s.SetNote(Conflict, "text"), s.Close()) },
			"removed note": func(s *Store) error { return errors.Join(s.RemoveNote(Provisional), s.Close()) },
		} {
			o.Fatal = func(error) {}
			s := mustOpen(t, o)
			must(t, s.SetNote(Provisional, ""))
			fill(t, s, 1, 10, 5)
			synctest.Wait()
			moved := filepath.Join(t.TempDir(), "moved")
			must(t, errors.Join(os.Rename(o.Dir, moved), os.Rename(crashed(t, other), o.Dir)))
			before := fingerprint(t, o.Dir)
			if _, err := s.Snapshots().Create(raft.SnapshotVersionMax, 5, 1, raft.Configuration{}, 1, nil); err == nil {
				t.Errorf("%s: a snapshot was started", name)
			}
			fill(t, s, 11, 20, 5)
			time.Sleep(2 * presenceInterval)
			if err := end(s); err == nil || fingerprint(t, o.Dir) != before {
				t.Errorf("%s: got error %v, or the other directory has changed", name, err)
			}
			checkLog(t, mustOpen(t, options(t, moved)), 1, 20)
			must(t, os.RemoveAll(o.Dir))
		}
	})
}
