package storage

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"hash/crc64"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/raft"
)

// The files of a snapshot. meta.check contains the CRC-32C of meta.json.
const (
	metaJSON     = "meta.json"
	stateFile    = "state.bin"
	checksumFile = "meta.check"
)

// crcTable is used for the checksum of state.bin.
var crcTable = crc64.MakeTable(crc64.ECMA)

// snapshotMeta is the content of a snapshot's meta.json.
type snapshotMeta struct {
	raft.SnapshotMeta
	CRC []byte // CRC-64 (ECMA) of the state
}

// A snapshotName is the parsed name of a snapshot directory: term-index-milliseconds.
type snapshotName struct {
	name                string
	term, index, millis uint64
}

// verify checks all snapshots against a log that contains the entries first to last. A corrupt
// snapshot is ignored if a newer snapshot or the log covers its content, and is an error otherwise.
// newest is the index of the newest valid snapshot, and seen is the highest index including ignored
// ones. Both are 0 if there is no such snapshot.
func (s *snapshotStore) verify(first, last uint64) (newest, seen uint64, err error) {
	names, err := s.names()
	if err != nil {
		return 0, 0, err
	}
	corrupted := make(map[string]error)
	for _, n := range names {
		seen = max(seen, n.index)
		if err := s.check(n); tooManyOpen(err) {
			return 0, 0, err
		} else if err != nil {
			corrupted[n.name] = err
		} else if newest == 0 {
			newest = n.index
		}
	}
	for _, n := range names {
		err := corrupted[n.name]
		if err == nil {
			continue
		}
		if replaceable := n.index <= newest || first > 0 && first <= newest+1 && n.index <= last; !replaceable {
			return 0, 0, corrupt(filepath.Join(s.dir, n.name), "%v, and the log no longer contains its entries", err)
		}
		s.ignored[n.name] = err
	}
	return newest, seen, nil
}

// removeCorrupt deletes the snapshots that verify ignored.
func (s *snapshotStore) removeCorrupt() error {
	for name, err := range s.ignored {
		path := filepath.Join(s.dir, name)
		s.logger.Warn("removed a corrupt snapshot; no data was lost", "path", path, "error", err)
		if err := os.RemoveAll(path); err != nil {
			return err
		}
		delete(s.ignored, name)
	}
	return nil
}

// names lists the finished snapshots, newest first.
func (s *snapshotStore) names() ([]snapshotName, error) {
	entries, err := readDir(s.dir)
	if err != nil {
		return nil, err
	}
	var names []snapshotName
	for _, e := range entries {
		if !e.IsDir() || strings.HasSuffix(e.Name(), tmpSuffix) || s.ignored[e.Name()] != nil {
			continue
		}
		n := snapshotName{name: e.Name()}
		if _, err := fmt.Sscanf(n.name, "%d-%d-%d", &n.term, &n.index, &n.millis); err != nil {
			return nil, corrupt(filepath.Join(s.dir, n.name), "it is not a snapshot")
		}
		names = append(names, n)
	}
	slices.SortFunc(names, func(a, b snapshotName) int {
		return slices.Compare([]uint64{b.term, b.index, b.millis}, []uint64{a.term, a.index, a.millis})
	})
	return names, nil
}

// check verifies one snapshot.
func (s *snapshotStore) check(n snapshotName) error {
	m, err := checkSnapshot(s.dir, n.name)
	if err == nil && (m.ID != n.name || m.Index != n.index || m.Term != n.term || m.Version != raft.SnapshotVersionMax) {
		err = errors.New("its metadata belongs to another snapshot")
	}
	return err
}

// checkSnapshot verifies the checksums of a snapshot and returns its metadata.
func checkSnapshot(dir, name string) (snapshotMeta, error) {
	m, err := readSnapshotMeta(dir, name)
	if err != nil {
		return m, err
	}
	size, sum, err := sumFile(filepath.Join(dir, name, stateFile))
	switch {
	case err != nil:
		return m, err
	case size != m.Size:
		return m, fmt.Errorf("its state has %d bytes instead of %d", size, m.Size)
	case !bytes.Equal(sum, m.CRC):
		return m, errors.New("its state fails its checksum")
	}
	return m, nil
}

// readSnapshotMeta reads a snapshot's metadata and verifies it against meta.check. That file is
// optional, because early versions wrote it last and could crash before doing so.
func readSnapshotMeta(dir, name string) (snapshotMeta, error) {
	var m snapshotMeta
	raw, err := os.ReadFile(filepath.Join(dir, name, metaJSON))
	if err != nil {
		return m, err
	}
	checksum, err := os.ReadFile(filepath.Join(dir, name, checksumFile))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return m, err
	}
	if err == nil && string(checksum) != metaChecksum(raw) {
		return m, errors.New("its metadata fails its checksum")
	}
	if err := json.Unmarshal(raw, &m); err != nil {
		return m, fmt.Errorf("its metadata is invalid: %w", err)
	}
	return m, nil
}

func metaChecksum(meta []byte) string { return fmt.Sprintf("%08x\n", crc32.Checksum(meta, castagnoli)) }

// sumFile returns the size and CRC-64 (ECMA) of the file at path.
func sumFile(path string) (int64, []byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return 0, nil, err
	}
	defer func() { _ = f.Close() }()
	h := crc64.New(crcTable)
	n, err := io.Copy(h, f)
	return n, h.Sum(nil), err
}
