package locktable

import (
	"errors"
	"math"
	"slices"
	"sort"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// reading says that the calendar showed wall (nanoseconds since 1970) at the cluster time now, and how far it has been ahead
// of cluster time since.
type reading struct {
	now  Time
	wall int64
}

func (a reading) offset() int64 { return a.wall - int64(a.now) }

const (
	// A reading that is ahead of the calendar by no more than this is not taken over.
	wallClockTolerance = int64(time.Millisecond)
	// Most readings of the calendar that are remembered.
	maxReadings = 1000
	// Later readings are refused, in nanoseconds since 1970. This leaves the cluster clock 90 years.
	maxCalendar = int64(2 * maxDuration)
)

// readCalendar takes over a reading of the calendar if it is ahead, or forced.
func (t *Table) readCalendar(c *command.Calendar) Outcome {
	if err := CheckCalendar(c); err != nil {
		return invalid(err)
	}
	wall, known := t.Calendar(t.Now())
	if ahead := c.GetAt() - wall; !known || ahead > wallClockTolerance || c.GetForce() && ahead != 0 {
		t.calendar.set(reading{t.Now(), c.GetAt()})
	}
	return Outcome{Code: Done}
}

// Calendar returns the calendar time, in nanoseconds since 1970 (UTC), of a moment of cluster time, which may be past or to
// come, or false if it is not known: before the first reading that is remembered. It takes little time.
func (t *Table) Calendar(at Time) (wall int64, ok bool) { return t.calendar.at(at) }

// CalendarPart is what a table knew of the calendar when it was read. It is a copy that never changes, for use in any goroutine. The zero
// value knows nothing.
type CalendarPart struct{ readings readings }

// At is Table.Calendar for the moments that the part is about.
func (p CalendarPart) At(at Time) (wall int64, ok bool) { return p.readings.at(at) }

// CalendarSince returns what is needed to tell the calendar time of every moment from the given one on. It copies at most 1,000 readings.
func (t *Table) CalendarSince(from Time) CalendarPart {
	i := sort.Search(len(t.calendar), func(i int) bool { return t.calendar[i].now > from })
	return CalendarPart{slices.Clone(t.calendar[max(0, i-1):])}
}

// readings are those of the calendar that count, oldest first.
type readings []reading

func (as readings) at(at Time) (wall int64, ok bool) {
	i := sort.Search(len(as), func(i int) bool { return as[i].now > at })
	if i == 0 {
		return 0, false
	}
	a := as[i-1]
	if since := int64(at - a.now); since <= math.MaxInt64-a.wall {
		return a.wall + since, true
	}
	return math.MaxInt64, true
}

// set adds a, which is not older than the others. If there are too many, it removes the reading that changed the calendar least, but not
// the first or the last: a clock that runs a little fast causes many small corrections, which matter less than large ones.
func (as *readings) set(a reading) {
	if n := len(*as); n > 0 && (*as)[n-1].now == a.now {
		(*as)[n-1] = a
		return
	}
	*as = append(*as, a)
	if len(*as) <= maxReadings {
		return
	}
	least, size := 0, int64(math.MaxInt64)
	for i := 1; i < len(*as)-1; i++ {
		step := (*as)[i].offset() - (*as)[i-1].offset()
		if step = max(step, -step); step < size {
			least, size = i, step
		}
	}
	*as = slices.Delete(*as, least, least+1)
}

// prune forgets the readings that say nothing about the time from retention ago until now.
func (as *readings) prune(now Time, retention time.Duration) {
	for len(*as) > 1 && (*as)[1].now.Add(retention) <= now {
		*as = slices.Delete(*as, 0, 1)
	}
}

// records returns the form of as in a snapshot.
func (as readings) records() []*command.CalendarAnchor {
	var out []*command.CalendarAnchor
	for _, a := range as {
		out = append(out, &command.CalendarAnchor{Now: int64(a.now), Wall: a.wall})
	}
	return out
}

// CheckCalendar returns what is wrong with a reading of the calendar, or nil.
func CheckCalendar(c *command.Calendar) error {
	if c.GetAt() < 0 || c.GetAt() > maxCalendar {
		return errors.New("the reading of the calendar is out of bounds")
	}
	return nil
}

// restoreCalendar reads the calendar in the header.
func (r *restorer) restoreCalendar(h *command.SnapshotHeader) {
	for _, a := range h.GetCalendar() {
		r.table.calendar = append(r.table.calendar, reading{Time(a.GetNow()), a.GetWall()})
	}
}
