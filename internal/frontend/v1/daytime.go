package v1

import (
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// daytime converts moments of cluster time into times of day: by the cluster's calendar if it is known, otherwise by this server's clock.
// These times are only for people; no decision depends on them.
type daytime struct {
	now      locktable.Time
	wall     time.Time // this server's clock at now
	calendar locktable.CalendarPart
}

// daytimeOf returns the daytime for moments from the given one on. The caller may read the table.
func daytimeOf(t *locktable.Table, now, from locktable.Time) daytime {
	return daytime{now: now, wall: time.Now(), calendar: t.CalendarSince(from)}
}

// daytimeSince is daytimeOf for callers that do not read the table, such as for the times in an outcome.
func (s *Frontend) daytimeSince(now, from locktable.Time) (day daytime) {
	s.backend.ReadStale(func(t *locktable.Table, _ uint64, _ time.Duration) { day = daytimeOf(t, now, from) })
	return day
}

// at returns the time of day of a moment of cluster time.
func (d *daytime) at(moment locktable.Time) time.Time {
	if wall, ok := d.calendar.At(moment); ok {
		return time.Unix(0, wall).UTC()
	}
	return d.wall.Add(-d.now.Sub(moment)).UTC()
}

const dayFormat = "2006-01-02T15:04:05.000Z"

// appendDay appends a member that is a moment of cluster time.
func appendDay(b []byte, before string, moment locktable.Time, day *daytime) []byte {
	return appendTime(b, before, day.at(moment))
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
