package locktable

import (
	"errors"
	"math"
	"slices"
	"sort"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// reading records that the wall clock showed wall (nanoseconds since the Unix epoch) at cluster
// time now. The offset between the two applies until the next reading.
type reading struct {
	now  Time
	wall int64
}

func (a reading) offset() int64 { return a.wall - int64(a.now) }

const (
	// A reading that is ahead of the cluster's wall clock by no more than this is ignored.
	wallClockTolerance = int64(time.Millisecond)
	// maxReadings is the number of readings that are retained.
	maxReadings = 1000
	// maxCalendar is the latest valid reading. It leaves 90 years before an int64 overflows.
	maxCalendar = int64(2 * maxDuration)
)

// readCalendar adopts a wall-clock reading if it is ahead or forced.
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

// Calendar converts a past or future cluster time to the cluster's wall clock, in nanoseconds since
// the Unix epoch. It returns false for times before the oldest retained reading.
func (t *Table) Calendar(at Time) (wall int64, ok bool) { return t.calendar.at(at) }

// CalendarPart is an immutable copy of some wall-clock readings, safe for concurrent use. The zero
// value converts nothing.
type CalendarPart struct{ readings readings }

// At is like Table.Calendar, for the times that the part covers.
func (p CalendarPart) At(at Time) (wall int64, ok bool) { return p.readings.at(at) }

// CalendarSince returns a CalendarPart that covers all times since from. It copies at most 1,000
// readings.
func (t *Table) CalendarSince(from Time) CalendarPart {
	i := sort.Search(len(t.calendar), func(i int) bool { return t.calendar[i].now > from })
	return CalendarPart{slices.Clone(t.calendar[max(0, i-1):])}
}

// readings are the adopted wall-clock readings, oldest first.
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

// set appends a, the newest reading. If there are too many, it drops the one that changed the
// offset least, but never the first or last: a slightly fast clock causes many small corrections,
// which matter less than large ones.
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

// prune drops readings that only concern times older than retention.
func (as *readings) prune(now Time, retention time.Duration) {
	for len(*as) > 1 && (*as)[1].now.Add(retention) <= now {
		*as = slices.Delete(*as, 0, 1)
	}
}

// records converts the readings for a snapshot.
func (as readings) records() []*command.CalendarAnchor {
	var out []*command.CalendarAnchor
	for _, a := range as {
		out = append(out, &command.CalendarAnchor{Now: int64(a.now), Wall: a.wall})
	}
	return out
}

// CheckCalendar validates a wall-clock reading.
func CheckCalendar(c *command.Calendar) error {
	if c.GetAt() < 0 || c.GetAt() > maxCalendar {
		return errors.New("the wall-clock time is out of range")
	}
	return nil
}

// restoreCalendar restores the wall-clock readings from a snapshot header.
func (r *restorer) restoreCalendar(h *command.SnapshotHeader) {
	for _, a := range h.GetCalendar() {
		r.table.calendar = append(r.table.calendar, reading{Time(a.GetNow()), a.GetWall()})
	}
}
