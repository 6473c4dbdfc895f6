package storage

import (
	"archive/zip"
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// fixtureArchive has one data directory for each of fixtures. The storage package of release
// ccbfea77 wrote them, with raft-wal v0.4.0, by running their write functions. The directories in
// test/golden add logs of raft-wal v0.4.1. Never change a write function or its directory.
const fixtureArchive = "testdata/raft-wal.zip"

var fixtures = map[string]struct {
	write  func(t *testing.T, s *Store)
	closed bool // or else copied while it was open

	first, last, snapshot uint64
	newTermFrom           uint64 // the first entry with term 2
}{
	"empty": {write: func(*testing.T, *Store) {}, closed: true},
	"rotated": {
		write:  func(t *testing.T, s *Store) { appendFixture(t, s, 1, 300, 1) },
		closed: true, first: 1, last: 300, newTermFrom: 301,
	},
	"compacted": {
		write: func(t *testing.T, s *Store) {
			appendFixture(t, s, 1, 300, 1)
			snapshot(t, s, 150, []byte("state"))
			must(t, s.Log().DeleteRange(1, 140))
		},
		first: 141, last: 300, snapshot: 150, newTermFrom: 301,
	},
	"truncated": {
		write: func(t *testing.T, s *Store) {
			appendFixture(t, s, 1, 300, 1)
			must(t, s.Log().DeleteRange(130, 300))
			appendFixture(t, s, 130, 160, 2)
		},
		first: 1, last: 160, newTermFrom: 130,
	},
	"snapshot-installed": {
		write: func(t *testing.T, s *Store) {
			appendFixture(t, s, 1, 50, 1)
			snapshot(t, s, 999, []byte("state"))
			must(t, s.Log().DeleteRange(1, 50))
			appendFixture(t, s, 1000, 1010, 2)
		},
		first: 1000, last: 1010, snapshot: 999,
	},
}

// fixtureEntry returns an entry that compresses well. The sizes cover every amount of padding, and
// entry 200 overruns its segment's preallocated file.
func fixtureEntry(index, term uint64) *raft.Log {
	l := &raft.Log{Index: index, Term: term, AppendedAt: time.Unix(int64(index), 1)}
	l.Data = bytes.Repeat([]byte{byte(index) | 4}, int(300+index*37%700))
	switch {
	case index == 200:
		l.Data = bytes.Repeat(l.Data, 1200)
	case index%10 == 0:
		l.Type, l.Data = raft.LogNoop, nil
	case index%10 == 1:
		l.Extensions = []byte("extension")
	}
	return l
}

// appendFixture votes in term, and appends the entries lo to hi in batches of one to seven.
func appendFixture(t *testing.T, s *Store, lo, hi, term uint64) {
	must(t, s.Stable().SetUint64([]byte(keyCurrentTerm), term))
	must(t, s.Stable().SetUint64([]byte(keyVoteTerm), term))
	must(t, s.Stable().Set([]byte(keyVoteCandidate), []byte("candidate")))
	for size := 1; lo <= hi; size = size%7 + 1 {
		var batch []*raft.Log
		for ; lo <= hi && len(batch) < size; lo++ {
			batch = append(batch, fixtureEntry(lo, term))
		}
		must(t, s.Log().StoreLogs(batch))
	}
}

// unpackFixture returns a copy of a fixture's directory.
func unpackFixture(t *testing.T, name string) string {
	archive, err := zip.OpenReader(fixtureArchive)
	must(t, err)
	files, err := fs.Sub(archive, name)
	must(t, err)
	dir := t.TempDir()
	must(t, errors.Join(os.CopyFS(dir, files), archive.Close()))
	return dir
}

// The data directories of earlier releases open whole, and their logs can be continued.
func TestDirectoriesOfRaftWALOpen(t *testing.T) {
	for name, f := range fixtures {
		t.Run(name, func(t *testing.T) {
			termOf := func(index uint64) uint64 {
				if index < f.newTermFrom {
					return 1
				}
				return 2
			}
			dir := unpackFixture(t, name)
			s := mustOpen(t, options(t, dir))
			if first, last, _ := s.wal.bounds(); first != f.first || last != f.last {
				t.Fatalf("the log has entries %d to %d, want %d to %d", first, last, f.first, f.last)
			}
			if index, err := newestSnapshot(s.Snapshots()); index != f.snapshot || err != nil {
				t.Errorf("the newest snapshot is at entry %d (%v), want %d", index, err, f.snapshot)
			}
			term, _ := s.Stable().GetUint64([]byte(keyCurrentTerm))
			candidate, _ := s.Stable().Get([]byte(keyVoteCandidate))
			if f.last > 0 && (term != termOf(f.last) || string(candidate) != "candidate") {
				t.Errorf("the term is %d, with a vote for %q", term, candidate)
			}
			appendFixture(t, s, f.last+1, f.last+100, 2)
			mustClose(t, s)

			s = mustOpen(t, options(t, dir))
			for i := max(1, f.first); i <= f.last+100; i++ {
				got, want := new(raft.Log), fixtureEntry(i, termOf(i))
				if err := s.Log().GetLog(i, got); err != nil || !reflect.DeepEqual(got, want) {
					t.Fatalf("entry %d differs from what was written (%v)", i, err)
				}
			}
		})
	}
}

// Earlier releases can open what this one writes, because the same calls produce the same log: the
// segments are equal byte for byte, and the meta files differ only in their times and node IDs.
func TestLogIsIdenticalToRaftWAL(t *testing.T) {
	for name, f := range fixtures {
		t.Run(name, func(t *testing.T) {
			ours, theirs := t.TempDir(), unpackFixture(t, name)
			s := mustOpen(t, options(t, ours))
			f.write(t, s)
			mustClose(t, s)
			got, want := logFiles(t, ours), logFiles(t, theirs)
			if got["meta"] != want["meta"] {
				t.Fatalf("the meta file has\n%s\nwant\n%s", got["meta"], want["meta"])
			}
			for file := range want {
				if got[file] != want[file] {
					t.Errorf("%s differs", file)
				}
			}
		})
	}
}

// logFiles returns the content of each file in dir's log. For the meta file, that is the JSON of its
// first slot, with the values that vary between runs replaced.
func logFiles(t *testing.T, dir string) map[string]string {
	id, err := readIdentity(layout(dir).format())
	must(t, err)
	slot, _, err := readMeta(layout(dir).meta(), id.node)
	must(t, err)
	meta := bytes.ReplaceAll(slot.raw[metaHeader:], []byte(id.node), []byte("NODE"))
	files := map[string]string{"meta": string(nonzeroTime.ReplaceAll(meta, []byte("TIME")))}
	for _, path := range segments(t, dir) {
		data, err := os.ReadFile(path)
		must(t, err)
		files[filepath.Base(path)] = string(data)
	}
	return files
}

var nonzeroTime = regexp.MustCompile(`"[1-9]\d{3}-\d\d-\d\dT[^"]*"`)
