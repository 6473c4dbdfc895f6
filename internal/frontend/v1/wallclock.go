package v1

import (
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// wallClock converts cluster time to wall-clock time. It uses the cluster's wall clock if there is
// one, and this node's clock otherwise.
//
// Most results only appear in responses, but not all: nameRun chooses the run to settle by them.
type wallClock struct {
	now      locktable.Time
	wall     time.Time // this node's clock at the cluster time now
	calendar locktable.CalendarPart
}

// wallClockOf returns a clock that can convert times no earlier than from.
func wallClockOf(table *locktable.Table, now, from locktable.Time) wallClock {
	return wallClock{now: now, wall: time.Now(), calendar: table.CalendarSince(from)}
}

// wallClockSince is like wallClockOf for callers that are not reading the table.
func (s *Frontend) wallClockSince(now, from locktable.Time) (clock wallClock) {
	s.backend.ReadStale(func(table *locktable.Table, _ uint64, _ time.Duration) { clock = wallClockOf(table, now, from) })
	return clock
}

// at converts a cluster time.
func (d *wallClock) at(clusterTime locktable.Time) time.Time {
	if wall, ok := d.calendar.At(clusterTime); ok {
		return time.Unix(0, wall).UTC()
	}
	return d.wall.Add(-d.now.Sub(clusterTime)).UTC()
}

const timeFormat = "2006-01-02T15:04:05.000Z"

// appendWallTime appends a cluster time as a timestamp.
func appendWallTime(b []byte, before string, clusterTime locktable.Time, clock *wallClock) []byte {
	return appendTime(b, before, clock.at(clusterTime))
}

// oldest returns the earliest time in the description of a lock.
func oldest(lock *locktable.LockInfo, now locktable.Time) locktable.Time {
	for i := range lock.Holders {
		now = min(now, lock.Holders[i].Since)
	}
	for i := range lock.Waiters {
		now = min(now, lock.Waiters[i].Since)
	}
	return now
}
