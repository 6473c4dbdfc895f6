package storage

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"os"
	"strings"
	"time"

	"github.com/hashicorp/raft"
)

// segmentRecord describes a segment in the meta file. The field names are part of the format.
type segmentRecord struct {
	ID, BaseIndex, MinIndex, MaxIndex, Codec, IndexStart uint64
	CreateTime, SealTime                                 time.Time
	SizeLimit                                            uint32
}

// segmentList is the list of segments in the meta file. Only the last one is unsealed.
type segmentList struct {
	NextSegmentID uint64
	Segments      []segmentRecord
}

func (r segmentRecord) fileName() string {
	return fmt.Sprintf("%020d-%016x"+segmentSuffix, r.BaseIndex, r.ID)
}

// segment is an open segment file.
type segment struct {
	segmentRecord
	f       *os.File
	offsets []uint32 // of the entry frames, starting at BaseIndex
	end     int      // where the next batch goes
}

// last returns the index of the last live entry, which is below MinIndex if there is none.
func (s *segment) last() uint64 {
	if !s.SealTime.IsZero() {
		return s.MaxIndex
	}
	return s.BaseIndex + uint64(len(s.offsets)) - 1
}

// writeBatch appends and syncs one batch. If the segment is full or seal is set, the batch ends
// with the index, whose offset is returned.
func (w *wal) writeBatch(s *segment, logs []*raft.Log, seal bool) (indexStart uint64, err error) {
	b, offsets, le := w.buf[:0], s.offsets, binary.LittleEndian
	frame := func(kind byte, value int) { b = le.AppendUint32(append(b, kind, 0, 0, 0), uint32(value)) }
	pad := func() { b = append(b, zeros[:-len(b)&(frameHeader-1)]...) }
	if s.end == 0 {
		for _, field := range []uint64{segmentMagic, s.BaseIndex, s.ID, s.Codec} {
			b = le.AppendUint64(b, field)
		}
	}
	for _, l := range logs {
		offsets = append(offsets, uint32(s.end+len(b)))
		frame(frameEntry, entryHeader+len(l.Extensions)+len(l.Data))
		b = appendEntry(b, l)
		pad()
	}
	if seal || s.end+len(b)+frameHeader+(len(offsets)+1)/2*8 > int(s.SizeLimit) {
		frame(frameIndex, 4*len(offsets))
		indexStart = uint64(s.end + len(b))
		for _, off := range offsets {
			b = le.AppendUint32(b, off)
		}
		pad()
	}
	frame(frameCommit, int(crc32.Checksum(b, castagnoli)))
	if cap(b) <= 1<<20 {
		w.buf = b
	}
	// Unwritten sectors must read as zeros after a crash, even beyond the preallocated part.
	if size, end := allocatedSize(int64(s.SizeLimit)), int64(s.end+len(b)); end > size {
		if err := allocate(w.g, s.f, size, end); err != nil {
			return 0, w.g.fail("extend "+s.f.Name(), err)
		}
	}
	if err := w.g.fs.WriteAt(s.f, b, int64(s.end)); err != nil {
		return 0, w.g.fail("write "+s.f.Name(), err)
	}
	if err := w.g.fs.SyncData(s.f); err != nil {
		return 0, w.g.fail("sync "+s.f.Name(), err)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	s.offsets, s.end = offsets, s.end+len(b)
	return indexStart, nil
}

// parseSegmentName extracts the base index and the ID from a segment's file name.
func parseSegmentName(name string) (base, id uint64, err error) {
	n, err := fmt.Sscanf(name, "%020d-%016x"+segmentSuffix, &base, &id)
	if err != nil || n != 2 || !strings.HasSuffix(name, segmentSuffix) {
		return 0, 0, fmt.Errorf("%q is not the name of a log segment", name)
	}
	return base, id, nil
}

var zeros [64 << 10]byte

// isZero reports whether b contains only zeros.
func isZero(b []byte) bool {
	for len(b) > 0 {
		n := min(len(b), len(zeros))
		if !bytes.Equal(b[:n], zeros[:n]) {
			return false
		}
		b = b[n:]
	}
	return true
}
