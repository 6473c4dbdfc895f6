package storage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// A layout is the path of a data directory. Its methods return the paths inside it.
type layout string

const (
	tmpSuffix     = ".tmp"
	segmentSuffix = ".wal"
)

// RestoreMarker is the name of the file that a data directory has until [Bootstrap] has finished.
const RestoreMarker = "restoring"

// HasData reports whether a server or a restore has initialized dir. It also returns true if it
// cannot tell, and leaves the error to Open.
func HasData(dir string) bool {
	_, err := os.Lstat(layout(dir).format())
	return !errors.Is(err, os.ErrNotExist)
}

func (l layout) path(name string) string { return filepath.Join(string(l), name) }

func (l layout) lock() string          { return l.path("LOCK") }
func (l layout) format() string        { return l.path("format") }
func (l layout) marker() string        { return l.path("clean") }
func (l layout) log() string           { return l.path("log") }
func (l layout) meta() string          { return filepath.Join(l.log(), "meta") }
func (l layout) reserve() string       { return l.path("reserve") }
func (l layout) snapshots() string     { return l.path("snapshots") }
func (l layout) restoreMarker() string { return l.path(RestoreMarker) }

// ownEntries lists the entries that a first start may create before it writes the format file.
var ownEntries = []string{"LOCK", "format.tmp", "log", "reserve", "snapshots"}

// create durably creates the directory and its parents, unless it exists.
func (l layout) create(g *guard) error {
	if ok, err := exists(string(l)); ok || err != nil {
		return err
	}

	dir := filepath.Clean(string(l))
	parent := filepath.Dir(dir)
	if parent != dir {
		if err := layout(parent).create(g); err != nil {
			return err
		}
	}

	if err := makeDir(dir); err != nil {
		return err
	}
	return syncDir(g, parent)
}

// checkLinks returns an error if the directory or a part of it is a dangling symbolic link, which
// usually means that a volume is not mounted.
func (l layout) checkLinks() error {
	for _, path := range []string{filepath.Clean(string(l)), l.log(), l.reserve(), l.snapshots()} {
		target, err := os.Readlink(path)
		isLink := err == nil
		if _, err := os.Stat(path); isLink && errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("%s is a symbolic link to %s, which does not exist; mount its volume, or correct the link",
				path, target)
		}
	}
	return nil
}

// requireData returns an error if the directory is missing, empty or not a data directory.
func (l layout) requireData() error {
	if ok, err := exists(string(l)); err != nil || !ok {
		return errors.Join(err, fmt.Errorf("%w: %s does not exist", ErrNoData, l))
	}
	fresh, err := l.fresh()
	if err == nil && fresh {
		err = fmt.Errorf("%w: %s is empty", ErrNoData, l)
	}
	return err
}

// fresh reports whether the directory has no data yet: it is empty, or its first start crashed
// before writing the format file. It returns an error if there is no format file but the directory
// contains something that a first start cannot have created.
func (l layout) fresh() (bool, error) {
	info, err := os.Stat(string(l))
	if err != nil {
		return false, err
	}
	if !info.IsDir() {
		return false, fmt.Errorf("%s is not a directory", l)
	}
	if ok, err := exists(l.format()); ok || err != nil {
		return false, err
	}

	entries, err := readDir(string(l))
	if err != nil {
		return false, err
	}
	for _, entry := range entries {
		if !slices.Contains(ownEntries, entry.Name()) {
			switch l.path(entry.Name()) {
			case l.marker():
				return false, l.noFormat()
			case l.restoreMarker(), l.restoreMarker() + tmpSuffix:
				return false, fmt.Errorf("%w in %s; run the restore again", ErrRestoreInterrupted, l)
			}
			return false, fmt.Errorf("%s is not a data directory: it has no format file, but contains %q; "+
				"choose an empty directory or one that does not exist", l, entry.Name())
		}
	}

	if used, err := l.hasData(); used || err != nil {
		return false, errors.Join(l.noFormat(), err)
	}
	return true, nil
}

// hasData reports whether the directory contains segments or snapshots.
func (l layout) hasData() (bool, error) {
	for _, dir := range []string{l.log(), l.snapshots()} {
		entries, err := readDir(dir)
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		if err != nil {
			return false, err
		}

		for _, entry := range entries {
			if dir == l.snapshots() || strings.HasSuffix(entry.Name(), segmentSuffix) {
				return true, nil
			}
		}
	}
	return false, nil
}

func (l layout) noFormat() error {
	return corrupt(l.format(), "it is missing, but the directory contains data")
}

// initialize sets up a fresh directory. It writes the format file last, so that the next start
// begins again if this one is interrupted.
func (l layout) initialize(g *guard, name string) (identity, error) {
	id := newIdentity(name)
	if err := l.createContents(g, id); err != nil {
		return id, err
	}
	return id, writeFileAtomic(g, l.format(), id.encode())
}

// createContents creates everything in a fresh directory except the format file.
func (l layout) createContents(g *guard, id identity) error {
	// If the directory already existed, its entry may not be durable yet. Errors are ignored, because
	// the parent of a volume can be unreadable, or on a file system that cannot sync.
	_ = syncDir(g, filepath.Dir(filepath.Clean(string(l))))

	for _, dir := range []string{l.log(), l.reserve(), l.snapshots()} {
		if err := makeDir(dir); err != nil {
			return err
		}
	}
	if err := createMeta(g, l.meta(), id.node); err != nil {
		return err
	}
	return l.syncDirs(g)
}

// requireSameMount returns an error if log/ and reserve/ are on different mounts, because segments
// are renamed between them. It probes by renaming a file that does not exist: the kernel compares
// the mounts before it looks for the file.
func (l layout) requireSameMount() error {
	const none = "none" + tmpSuffix
	err := os.Rename(filepath.Join(l.reserve(), none), filepath.Join(l.log(), none))
	if errors.Is(err, syscall.EXDEV) {
		return fmt.Errorf("%s and %s are on different file systems; put them on the same one, because WAL segments are moved between them",
			l.reserve(), l.log())
	}
	return nil
}

// tidy removes the leftovers of an interrupted format file update or restore, recreates reserve/ if
// necessary, and then calls checkComplete.
func (l layout) tidy() error {
	if err := errors.Join(os.RemoveAll(l.format()+tmpSuffix), os.RemoveAll(l.restoreMarker())); err != nil {
		return err
	}
	if err := makeDir(l.reserve()); err != nil {
		return err
	}
	return l.checkComplete()
}

// syncDirs makes the entries of the directories durable, including what a killed process has
// created, renamed or removed. Otherwise a power loss could undo a change on which this process has
// already built. It omits reserve/, whose files are disposable.
func (l layout) syncDirs(g *guard) error {
	for _, dir := range []string{string(l), l.log(), l.snapshots()} {
		if err := syncDir(g, dir); err != nil {
			return err
		}
	}
	return nil
}

// checkComplete checks that log/, snapshots/ and the meta file exist.
func (l layout) checkComplete() error {
	for _, path := range []string{l.log(), l.snapshots(), l.meta()} {
		ok, err := exists(path)
		if err != nil {
			return err
		}
		if !ok {
			return corrupt(path, "it is missing")
		}
	}
	return nil
}
