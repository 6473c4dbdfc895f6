package service

import (
	"runtime"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
)

// A bulk read, such as a listing or a survey, reads the lock table one page at a time. Reads and log
// entries share the table's mutex, so if 50 listings each queued a page there, every renewal would
// wait for 50 pages. Pages therefore take turns first, and a log entry waits for only one.

// ReadPage is like Read, for one page of a bulk read.
func (s *Service) ReadPage(client Client, read func(t *locktable.Table, now locktable.Time)) error {
	// The quorum is asked before the turn, so that listings do not wait for each other's round trips.
	var readAt, lastEntryAt locktable.Time
	err := s.Read(client, func(table *locktable.Table, now locktable.Time) {
		readAt = now
		lastEntryAt = table.Now()
	})
	if err != nil {
		return err
	}

	isOpen := false
	s.ReadStalePage(func(table *locktable.Table, _ uint64, _ time.Duration) {
		isOpen = true
		if table.Now() != lastEntryAt {
			readAt = table.Now() // a newer entry may have set a deadline that the log has not decided yet
		}
		read(table, readAt)
	})
	if !isOpen { // the node has halted meanwhile, and an empty page would pass for the end of the listing
		return BackendError(client.Context(), node.ErrUnavailable)
	}
	return s.Admit(client.Caller()) // the access token may have been revoked meanwhile
}

// ReadStalePage is like Backend.ReadStale, for one page of a bulk read.
func (s *Service) ReadStalePage(read func(t *locktable.Table, index uint64, age time.Duration)) {
	s.pageTurn <- struct{}{}
	defer func() { <-s.pageTurn }()

	runtime.Gosched() // the log, which the previous page has kept waiting, goes first
	s.backend.ReadStale(read)
}
