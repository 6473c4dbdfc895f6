package storage

import (
	"errors"
	"log/slog"
	"os"
)

// openWAL opens a log that verifyLog has accepted, and completes whatever a crash interrupted. When
// it returns, every entry that the log shows is durable. The caller must have synced the directory.
func openWAL(found *verifiedLog, meta *metaFile, pool *pool, opts Options, g *guard) (*wal, error) {
	w := &wal{
		dir:         found.dir,
		segmentSize: opts.SegmentSize,
		meta:        meta,
		pool:        pool,
		g:           g,
		nextID:      meta.segments().NextSegmentID,
		segments:    found.segments,
	}
	if err := w.recover(found, opts.Logger); err != nil {
		return nil, errors.Join(err, w.Close())
	}
	return w, nil
}

// recover opens the files and makes the repairs. Each step relies only on what earlier steps have
// made durable, so recover can itself be interrupted at any point.
func (w *wal) recover(found *verifiedLog, logger *slog.Logger) error {
	// Recycle first: on a full disk, these files may be the only space for a new segment.
	if err := w.pool.recycle(w.g, w.dir, found.unlisted); err != nil {
		return err
	}

	if len(w.segments) == 0 {
		return w.setSegments(segmentChain{w.newSegment(1)})
	}
	for i := range w.segments {
		seg := &w.segments[i]
		if !seg.sealed() && found.tail.noFile {
			return w.createFile(seg)
		}
		var err error
		if seg.file, err = os.OpenFile(w.path(*seg), os.O_RDWR, fileMode); err != nil {
			return err
		}
	}

	if err := w.repairTail(found.tail, logger); err != nil {
		return err
	}
	// The crash may have come before this mark, without which a loss of the file goes unnoticed.
	if id := w.segments.tail().ID; !w.meta.wasCreated(id) {
		if err := w.meta.markCreated(id); err != nil {
			return err
		}
	}

	// A crash may have come between writing the index frame and sealing the segment.
	return w.rotateIfFull()
}

// repairTail makes the last segment durable as the log shows it: valid batches followed by zeros.
func (w *wal) repairTail(found tailState, logger *slog.Logger) error {
	seg := w.segments.tail()
	if found.lostZeros > 0 {
		size := allocatedSize(int64(seg.SizeLimit))
		if err := allocate(w.g, seg.file, size-found.lostZeros, size); err != nil {
			return err
		}
		logger.Warn("last WAL segment was truncated; restored its preallocated space, no entries lost",
			"file", seg.file.Name(), "bytes", found.lostZeros)
	}

	// The last batch may exist only in the page cache. It is written again and not just synced,
	// because Linux marks pages as clean even if their sync has failed. A torn batch is overwritten
	// with zeros, so that the next start does not find its remains behind newer batches.
	tail := append(found.lastBatch, make([]byte, found.torn)...)
	if err := overwrite(w.g, "write "+seg.file.Name(), seg.file, tail, int64(seg.end-len(found.lastBatch))); err != nil {
		return err
	}

	if found.torn > 0 && !found.unused {
		_, last := w.segments.bounds()
		logger.Warn("dropped a torn batch from the end of the WAL; that is normal after a crash, but a disk that has lost synced writes looks the same",
			"file", seg.file.Name(), "bytes", found.torn, "entries_seen", found.tornEntries, "last_index", last)
	}
	return nil
}
