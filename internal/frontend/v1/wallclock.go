package v1

import (
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// wallClock converts moments of cluster time into times of day: by the cluster's calendar if it is known, otherwise by this server's clock.
// These times are only for people; no decision depends on them.
type wallClock struct {
	now      locktable.Time
	wall     time.Time // this server's clock at now
	calendar locktable.CalendarPart
}

// wallClockOf returns the daytime for moments from the given one on. The caller may read the table.
func wallClockOf(t *locktable.Table, now, from locktable.Time) wallClock {
	return wallClock{now: now, wall: time.Now(), calendar: t.CalendarSince(from)}
}

// wallClockSince is wallClockOf for callers that do not read the table, such as for the times in an outcome.
func (s *Frontend) wallClockSince(now, from locktable.Time) (clock wallClock) {
	s.backend.ReadStale(func(t *locktable.Table, _ uint64, _ time.Duration) { clock = wallClockOf(t, now, from) })
	return clock
}

// at returns the time of day of a moment of cluster time.
func (d *wallClock) at(t locktable.Time) time.Time {
	if wall, ok := d.calendar.At(t); ok {
		return time.Unix(0, wall).UTC()
	}
	return d.wall.Add(-d.now.Sub(t)).UTC()
}

const timeFormat = "2006-01-02T15:04:05.000Z"

// appendWallTime appends a member that is a moment of cluster time.
func appendWallTime(b []byte, before string, t locktable.Time, clock *wallClock) []byte {
	return appendTime(b, before, clock.at(t))
}

// oldest returns the earliest moment in the description of a lock.
func oldest(l *locktable.LockInfo, now locktable.Time) locktable.Time {
	for i := range l.Holders {
		now = min(now, l.Holders[i].Since)
	}
	for i := range l.Waiters {
		now = min(now, l.Waiters[i].Since)
	}
	return now
}
