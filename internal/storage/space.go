package storage

import (
	"log/slog"
	"sync"
	"sync/atomic"
)

// The free disk space decides whether the disk counts as full (see Store.Full), and whether the pool
// may preallocate a spare segment. "segment" is the file size of a spare. The last column has the
// defaults, with a MinFree of 32 MiB and a segment of 18.25 MiB.
//
//	Free space                    Effect                                              MiB
//	<  MinFree                    the disk becomes full                               32
//	>= 1.25*MinFree (enough)      the disk stops being full, if no spare is missing   40
//	>= 1.25*segment               a disk that is not full gets a missing spare        22.8
//	>= enough + segment (plenty)  even a full disk gets a missing spare               58.25
//	<  plenty                     obsolete segments are deleted instead of recycled   58.25
//
// Between the first two thresholds the disk stays as it was, so that it does not flap. Whatever the
// free space, it is also full for as long as a spare is missing and cannot be preallocated.

// A spaceMonitor watches the free disk space and keeps the segment pool filled.
type spaceMonitor struct {
	dir     string
	minFree int64
	segment int64 // file size of a spare segment, in bytes
	pool    *pool
	logger  *slog.Logger
	full    *atomic.Bool
	writes  atomic.Uint64
	wake    chan struct{}

	mu           sync.Mutex // held during check
	statfsFailed bool       // the last statfs failed, which has been logged
	refillFailed bool       // the last refill failed, which has been logged
}

func newSpaceMonitor(opts Options, spares *pool, full *atomic.Bool) *spaceMonitor {
	return &spaceMonitor{
		dir:     opts.Dir,
		minFree: opts.MinFree,
		segment: allocatedSize(spares.size),
		pool:    spares,
		logger:  opts.Logger,
		full:    full,
		wake:    make(chan struct{}, 1),
	}
}

// wrote counts a write and occasionally triggers a check. It does not block.
func (s *spaceMonitor) wrote() {
	writes := s.writes.Add(1)
	if writes%spaceEveryWrites != 0 {
		return
	}
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// check refills the pool and updates full. It returns an error if a segment cannot be preallocated.
// That work runs under the watchdog of g.
func (s *spaceMonitor) check(g *guard) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	free, ok := s.free()
	if ok && free < s.plenty() {
		dropped := s.pool.dropUsed()
		if dropped {
			free, ok = s.free()
		}
	}
	if !ok {
		return nil
	}

	for s.pool.missing() > 0 && s.mayRefill(free) {
		if err := s.refill(g); err != nil {
			return err
		}
		free, ok = s.free()
		if !ok {
			return nil
		}
	}

	s.updateFull(free)
	return nil
}

// refill preallocates one segment. If that fails, the disk is considered full regardless of the
// free space, because it may be out of inodes or over quota.
func (s *spaceMonitor) refill(g *guard) error {
	err := s.pool.refill(g)
	if err != nil {
		s.full.Store(true)
		if !s.refillFailed {
			s.logger.Error("failed to preallocate a WAL segment", "error", err)
		}
	}
	s.refillFailed = err != nil
	return err
}

// mayRefill reports whether there is space for another spare segment. While the disk is full, it
// leaves freed space alone until there is clearly enough.
func (s *spaceMonitor) mayRefill(free int64) bool {
	if s.full.Load() {
		return free >= s.plenty()
	}
	return free >= s.segment+s.segment/4
}

// enough returns the free space at which a full disk stops being considered full.
func (s *spaceMonitor) enough() int64 { return s.minFree + s.minFree/4 }

// plenty returns the free space at which enough is left after preallocating a segment.
func (s *spaceMonitor) plenty() int64 { return s.enough() + s.segment }

// updateFull sets full from the free space, with hysteresis.
func (s *spaceMonitor) updateFull(free int64) {
	switch {
	case free < s.minFree || s.pool.missing() > 0:
		s.setFull(true, free)
	case free >= s.enough():
		s.setFull(false, free)
	}
}

// setFull sets full and logs any change.
func (s *spaceMonitor) setFull(full bool, free int64) {
	wasFull := s.full.Swap(full)
	if wasFull == full {
		return
	}

	if full {
		s.logger.Error("disk is nearly full; rejecting requests that need more space",
			"dir", s.dir, "free", free, "needed", s.minFree)
		return
	}
	s.logger.Info("disk space is available again", "dir", s.dir, "free", free)
}

// free returns the free space in bytes. ok is false if statfs fails.
func (s *spaceMonitor) free() (free int64, ok bool) {
	_, free, err := statfs(s.dir)
	if err != nil && !s.statfsFailed {
		s.logger.Warn("failed to determine free disk space", "dir", s.dir, "error", err)
	}
	s.statfsFailed = err != nil
	return free, err == nil
}
