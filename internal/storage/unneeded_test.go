package storage

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
)

// entryOffset returns the segment file in dir that has the entry at index, and the offset of its
// frame.
func entryOffset(t *testing.T, dir string, index uint64) (path string, off int) {
	t.Helper()
	for _, path := range segments(t, dir) {
		data, err := os.ReadFile(path)
		must(t, err)
		if at := bytes.Index(data, appendEntry(nil, entry(index))); at >= 0 {
			return path, at - frameHeader
		}
	}
	t.Fatalf("entry %d is not in %s", index, dir)
	return "", 0
}

// checkSurvives checks that dir opens with a log that reaches from the snapshot to last, and that
// it still does after enough appends to seal the last segment.
func checkSurvives(t *testing.T, dir string, snapshot, last uint64) {
	t.Helper()
	var recorder logRecorder
	o := options(t, dir)
	o.Logger = recorder.logger()
	v, err := OpenReadOnly(o)
	must(t, err)
	if v.LastIndex() != last {
		t.Errorf("the view ends at entry %d, want %d", v.LastIndex(), last)
	}
	must(t, v.Close())
	for range 2 {
		s, err := Open(o)
		must(t, err)
		first, err := s.Log().FirstIndex()
		if err != nil || first > snapshot+1 {
			t.Fatalf("the log starts at entry %d: %v", first, err)
		}
		checkLog(t, s, first, last)
		fill(t, s, last+1, last+120, 40)
		last += 120
		mustClose(t, s)
	}
	recorder.want(t, "level=WARN")
}

// The sample has dropped the entries before 200, and has a snapshot at 300. Its batches have nine
// entries, so 298 is the first that shares a batch with a needed entry.
func TestFlippedBitInReplacedEntry(t *testing.T) {
	template, _, last := sample(t)
	r := rand.New(rand.NewPCG(11, 12))
	indexes := []uint64{199, 297}
	for range trials(20) - 2 {
		indexes = append(indexes, 200+r.Uint64N(98))
	}
	for _, index := range indexes {
		dir := copyDir(t, template)
		path, off := entryOffset(t, dir, index)
		flip(t, path, off+r.IntN(frameHeader+entryHeader+8), r.IntN(8))
		checkSurvives(t, dir, 300, last)
	}
	for _, index := range []uint64{298, 300, 301} {
		dir := copyDir(t, template)
		path, off := entryOffset(t, dir, index)
		flip(t, path, off+frameHeader+entryHeader, 0)
		_ = wantCorrupt(t, dir)
	}
}

func TestFlippedBitInSegmentBeforeSnapshot(t *testing.T) {
	s := mustOpen(t, options(t, t.TempDir()))
	fill(t, s, 1, 160, 40) // the first segment ends at 120
	snapshot(t, s, 150, []byte("state"))
	dir := crashed(t, s)
	path, off := entryOffset(t, dir, 5)
	if later, _ := entryOffset(t, dir, 149); later == path {
		t.Fatal("the first segment reaches up to the snapshot")
	}

	flip(t, path, off+frameHeader+entryHeader, 0)

	checkSurvives(t, dir, 150, 160)
}

func TestFlippedBitInDroppedPartOfLastSegment(t *testing.T) {
	s := mustOpen(t, options(t, t.TempDir()))
	fill(t, s, 1, 20, 1)
	snapshot(t, s, 10, []byte("state"))
	must(t, s.Log().DeleteRange(1, 10))
	_, tenth := entryOffset(t, string(s.dir), 10)
	for _, off := range []int{0, tenth} { // the segment header, and a frame header
		dir := crashed(t, s)
		flip(t, segments(t, dir)[0], off, 2)
		checkSurvives(t, dir, 10, 20)
	}
}

// The entries that a corrupt snapshot had replaced are needed again.
func TestFlippedBitsInSnapshotAndInItsEntries(t *testing.T) {
	s := mustOpen(t, options(t, t.TempDir()))
	fill(t, s, 1, 20, 1)
	id := snapshot(t, s, 10, []byte("state"))
	dir := crashed(t, s)
	path, off := entryOffset(t, dir, 5)
	flip(t, path, off+frameHeader+entryHeader, 0)
	flip(t, filepath.Join(layout(dir).snapshots(), id, stateFile), 0, 0)
	_ = wantCorrupt(t, dir)
}

func TestFlippedBitInTruncatedSuffix(t *testing.T) {
	s := mustOpen(t, options(t, t.TempDir()))
	fill(t, s, 1, 20, 1)
	must(t, s.Log().DeleteRange(11, 20))
	dir := crashed(t, s)
	path, off := entryOffset(t, dir, 11)
	flip(t, path, off+frameHeader+entryHeader, 0)
	checkSurvives(t, dir, 0, 10)
}

func TestFlippedBitInUnusedSpace(t *testing.T) {
	s := mustOpen(t, options(t, t.TempDir()))
	fill(t, s, 1, 120, 40)
	afterCrash := crashed(t, s)
	mustClose(t, s)
	_, data, tail := tailOf(t, afterCrash)
	for _, template := range []string{afterCrash, string(s.dir)} {
		for _, c := range []struct{ segment, off int }{{0, len(data) - 1}, {1, tail.end + 1}, {1, len(data) - 1000}} {
			dir := copyDir(t, template)
			flip(t, segments(t, dir)[c.segment], c.off, 5)
			checkSurvives(t, dir, 0, 120)
		}
	}
}

// The first segment of an empty log need not start at entry 1.
func TestFlippedBitInEmptyLogAfterCleanShutdown(t *testing.T) {
	var recorder logRecorder
	w := newWorkload(t, 1, t.TempDir(), unsynced{})
	w.o.Logger = recorder.logger()
	w.run(start, appendSome, compactAll, restart)
	mustClose(t, w.s)
	flip(t, segments(t, w.o.Dir)[0], 5000, 0)

	w.run(start)
	defer mustClose(t, w.s)

	must(t, w.acknowledged.compare(w.s))
	if ignored, torn := recorder.count("ignored corruption"), recorder.count("torn batch"); ignored != 1 || torn != 0 {
		t.Errorf("three starts warned %d times of corruption and %d times of a torn batch, want 1 and 0", ignored, torn)
	}
}

// A corrupt batch is not skipped if a needed entry shares it, whatever follows that batch.
func TestCorruptBatchWithNeededEntryIsNotSkipped(t *testing.T) {
	const entryData = segmentHeader + frameHeader + entryHeader
	for name, c := range map[string]struct {
		batches [][]*raft.Log
		at      int // the byte that is overwritten with the type of an entry frame
	}{
		"another batch follows":         {[][]*raft.Log{batchOf(1, 2), batchOf(3, 4)}, entryData},
		"only the index follows":        {[][]*raft.Log{batchOf(1, 2), nil}, entryData},
		"nothing follows":               {[][]*raft.Log{batchOf(1, 2)}, entryData},
		"the header resembles an entry": {[][]*raft.Log{batchOf(1, 2)}, 0},
	} {
		data, seg := segmentWithBatches(c.batches...)
		seg.MinIndex = 2
		data[c.at] = frameEntry
		if s := scanSegment(data, seg.segmentRecord); s.corruption == "" {
			t.Errorf("%s: accepted, with intact entries from %d on", name, s.intactFrom)
		}
	}
}

// The header belongs to the first batch. Once that is skipped, it says nothing about a later tear.
func TestTornBatchAfterSkippedHeader(t *testing.T) {
	data, seg := segmentWithBatches(batchOf(1, 2), batchOf(3, 4), batchOf(5, 6))
	seg.MinIndex = 3
	data[0] ^= 1
	clear(data[seg.end-frameHeader:])

	if s := scanSegment(data, seg.segmentRecord); s.corruption != "" || len(s.offsets) != 4 || s.tornEntries != 2 {
		t.Errorf("got %d entries and %d torn ones, want 4 and 2; %s", len(s.offsets), s.tornEntries, s.corruption)
	}
}
