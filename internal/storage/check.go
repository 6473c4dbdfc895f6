package storage

import "time"

// verify cross-checks the log, the snapshots and the clean-shutdown marker, and returns the log. It
// changes nothing on disk, and reports what a crash cannot explain as a *CorruptError.
func (s *Store) verify(meta *metaFile, snaps *snapshotStore) (*verifiedLog, error) {
	start := time.Now()
	mark, err := readMarker(s.dir.marker())
	if err != nil {
		return nil, err
	}
	snapshot, seen, err := snaps.verify()
	if err != nil {
		return nil, err
	}
	log, err := verifyLog(s.dir.log(), meta, mark, snapshot)
	if err != nil {
		return nil, err
	}

	first, last := log.segments.bounds()
	if err := snaps.requireReplaceable(snapshot, first, last); err != nil {
		return nil, err
	}
	clean := mark != nil
	if clean && (last != mark.last || seen != mark.snapshot) {
		return nil, corrupt(string(s.dir),
			"at the last shutdown the log ended at entry %d and the newest snapshot at entry %d, "+
				"but they now end at %d and %d", mark.last, mark.snapshot, last, seen)
	}
	if err := s.checkContiguous(log, snapshot); err != nil {
		return nil, err
	}

	log.stale = last != 0 && last < snapshot
	for _, path := range log.ignored {
		s.o.Logger.Warn("ignored corruption in a part of the WAL that is not needed; no data was lost", "file", path)
	}
	if last != 0 || snapshot != 0 { // not a new data directory
		s.o.Logger.Info("data directory verified", "dir", string(s.dir), "clean", clean, "first_index", first,
			"last_index", last, "snapshot_index", snapshot, "took", time.Since(start).Round(time.Microsecond))
	}
	return log, nil
}

// checkContiguous checks that there is no gap between the newest snapshot and the log.
//
// A crash while a snapshot from the leader is installed explains a log that ends before the snapshot,
// but not a torn batch at its end, because Raft appends nothing meanwhile. A torn batch suggests that
// the log has lost synced entries, perhaps also some after the snapshot, so it is reported as corruption.
func (s *Store) checkContiguous(log *verifiedLog, snapshot uint64) error {
	switch first, last := log.segments.bounds(); {
	case last == 0:
		return nil
	case first > snapshot+1:
		return corrupt(string(s.dir), "the log starts at entry %d, but the newest snapshot ends at entry %d",
			first, snapshot)
	case last < snapshot && log.tail.torn > 0:
		return corrupt(string(s.dir), "the log ends at entry %d, before the newest snapshot at entry %d",
			last, snapshot)
	}
	return nil
}

// dropCorrupt deletes the entries that verifyLog has given up, so that Raft never reads them.
func (s *Store) dropCorrupt(log *verifiedLog) error {
	if log.intactFrom == 0 {
		return nil
	}
	return s.log.DeleteRange(0, log.intactFrom-1)
}

// dropStale empties a log that ends before the newest snapshot. A crash leaves such a log if it
// happens after a snapshot from the leader was installed but before the old log was deleted. Raft
// would append right after the snapshot, and the WAL does not allow gaps.
func (s *Store) dropStale(log *verifiedLog) error {
	if !log.stale {
		return nil
	}

	first, err := s.log.FirstIndex()
	if err != nil {
		return err
	}
	last, err := s.log.LastIndex()
	if err != nil {
		return err
	}

	s.o.Logger.Warn("discarded the WAL because it ends before the newest snapshot",
		"first_index", first, "last_index", last)
	return s.log.DeleteRange(first, last)
}
