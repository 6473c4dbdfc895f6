package storage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// The server keeps its files open, so it can go on writing to a data directory that has been
// deleted, moved or hidden by a mount. Its state is then still complete in memory, where a backup
// can save it, but would be lost with the process.

const presenceInterval = time.Second

// LostPath returns the path of the data directory, or of a file that the next start needs, if that
// has been removed or replaced since Open. Otherwise it returns "". It does not block, and may be a
// second out of date.
func (s *Store) LostPath() string {
	path, _ := s.lost.Load().(string)
	return path
}

// checkPresence updates LostPath and logs any change.
func (s *Store) checkPresence() {
	path := s.findLost()
	switch was := s.LostPath(); {
	case path != "" && was == "":
		s.o.Logger.Error("the data directory or a file in it was removed; move it back, or take a backup before the server stops",
			"path", path)
	case path == "" && was != "":
		s.o.Logger.Info("the data directory is complete again", "dir", string(s.dir))
	}
	s.lost.Store(path)
}

func (s *Store) findLost() string {
	if path := s.g.place.lost(); path != "" {
		return path
	}
	if isMissing(s.dir.format()) {
		return s.dir.format()
	}

	// Files are retired only after they have left these lists, so each loss is checked twice.
	for _, seg := range s.wal.current() {
		if path := s.wal.path(seg); isReplaced(path, seg.file) && s.wal.current().has(seg.ID) {
			return path
		}
	}

	if id := s.snapshotDir.newestID(); id != "" {
		if path := filepath.Join(s.dir.snapshots(), id); isMissing(filepath.Join(path, stateFile)) &&
			s.snapshotDir.newestID() == id {
			return path
		}
	}
	return ""
}

// A place ties the path of a data directory to the files that a Store has open. Once the path leads
// elsewhere, the Store must not create or rename files there: an operator may have restored a
// backup to it. The zero value is never lost.
type place struct {
	dir        layout
	root, meta *os.File
}

// lost returns the path that no longer leads to the Store's files, or "".
func (p place) lost() string {
	switch {
	case p.root == nil:
	case isReplaced(string(p.dir), p.root):
		return string(p.dir)
	case isReplaced(p.dir.meta(), p.meta):
		return p.dir.meta()
	}
	return ""
}

// check returns an error if the place is lost.
func (p place) check() error {
	if path := p.lost(); path != "" {
		return fmt.Errorf("%s was removed or replaced while the server was running; if it was moved, move it back", path)
	}
	return nil
}

func isMissing(path string) bool {
	_, err := os.Stat(path)
	return errors.Is(err, os.ErrNotExist)
}

// isReplaced reports whether path certainly does not lead to the open file f.
func isReplaced(path string, f *os.File) bool {
	atPath, err := os.Stat(path)
	if err != nil {
		return errors.Is(err, os.ErrNotExist)
	}
	open, err := f.Stat()
	return err == nil && !os.SameFile(atPath, open)
}
