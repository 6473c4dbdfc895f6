package storage

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// A restore that was interrupted can be repeated in the same directory. These rules make that safe:
//
//   - The restore marker exists from before the first file of a restore until after its
//     verification, and a repeat never removes it in between. A server therefore never takes a
//     partial directory for a new one, in which every lock would be free.
//   - The marker has the content of the restore's format file, which tells that file from another
//     node's.
//   - A repeat removes files in the reverse order of their creation, each durably. If it is
//     interrupted too, the format file exists only while the snapshot is complete.
//   - A server that opens a complete directory removes the marker before it writes anything.

// restoreEntries lists the entries that a restore may create in addition to ownEntries.
var restoreEntries = []string{RestoreMarker, RestoreMarker + tmpSuffix, "format", "clean", "clean.tmp"}

// writeRestoreMarker durably creates or replaces the marker. There must be no format file.
func (l layout) writeRestoreMarker(g *guard, id identity) error {
	// A new marker is written in place, because a temporary file would precede it. Its content does
	// not matter until there is a format file.
	err := writeFile(g, l.restoreMarker(), id.encode())
	if errors.Is(err, os.ErrExist) {
		return writeFileAtomic(g, l.restoreMarker(), id.encode())
	}
	if err != nil {
		return err
	}
	return syncDir(g, string(l))
}

// holdsInterruptedRestore reports whether an unfinished restore has created everything in the
// directory. The marker alone is no proof, because an operator may have copied a node's files back.
// A file that cannot be read counts as real data.
func (l layout) holdsInterruptedRestore() bool {
	restoredFormat, err := os.ReadFile(l.restoreMarker())
	if err != nil {
		return false
	}

	format, err := os.ReadFile(l.format())
	matchesMarker := err == nil && bytes.Equal(format, restoredFormat)
	if !matchesMarker && !errors.Is(err, os.ErrNotExist) {
		return false
	}

	isOwnEntry := func(name string) bool {
		return slices.Contains(ownEntries, name) || slices.Contains(restoreEntries, name)
	}
	isNoSegment := func(name string) bool { return !strings.HasSuffix(name, segmentSuffix) }
	return containsOnly(string(l), isOwnEntry) &&
		containsOnly(l.log(), isNoSegment) &&
		containsOnly(l.snapshots(), isSnapshot)
}

// containsOnly reports whether dir is missing, or has only entries whose names are allowed.
func containsOnly(dir string, allowed func(name string) bool) bool {
	entries, err := readDir(dir)
	if err != nil {
		return errors.Is(err, os.ErrNotExist)
	}
	return !slices.ContainsFunc(entries, func(entry os.DirEntry) bool { return !allowed(entry.Name()) })
}

// isSnapshot reports whether name is that of a finished or unfinished snapshot.
func isSnapshot(name string) bool {
	_, ok := parseSnapshotName(strings.TrimSuffix(name, tmpSuffix))
	return ok
}

// clearInterruptedRestore removes those files of an interrupted restore that the next one does not
// overwrite. It keeps the subdirectories, which may be mount points or symbolic links.
func (l layout) clearInterruptedRestore(g *guard) error {
	paths := []string{l.marker(), l.marker() + tmpSuffix, l.format()}
	snapshots, err := readDir(l.snapshots())
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	for _, snapshot := range snapshots {
		paths = append(paths, filepath.Join(l.snapshots(), snapshot.Name()))
	}

	for _, path := range paths {
		if err := g.removeAll(path); err != nil {
			return err
		}
		// Sync even if the file was missing, because a killed process may have removed it.
		if err := syncDir(g, filepath.Dir(path)); err != nil {
			return err
		}
	}
	return nil
}
