package locktable

import (
	"errors"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/wallclock"
)

// readCalendar adopts a wall-clock reading if it is ahead or forced.
func (t *Table) readCalendar(c *command.Calendar) Outcome {
	if err := CheckCalendar(c); err != nil {
		return invalid(err)
	}
	before, _ := t.calendar.At(t.Now())
	t.calendar.Adopt(t.Now(), c.GetAt(), c.GetForce())
	if c.GetForce() && c.GetAt() < before {
		t.tasks.ClockSetBack(time.Duration(before - c.GetAt()))
	}
	return Outcome{Code: Done}
}

// Calendar converts a past or future cluster time to the cluster's wall clock, in nanoseconds since
// the Unix epoch. It returns false for times before the oldest retained reading.
func (t *Table) Calendar(at Time) (wall int64, ok bool) { return t.calendar.At(at) }

// CalendarPart is a copy of some wall-clock readings. The zero value converts nothing.
type CalendarPart = wallclock.Clock

// CalendarSince returns a CalendarPart that covers all times since from. It copies at most 1,000
// readings.
func (t *Table) CalendarSince(from Time) CalendarPart { return t.calendar.Since(from) }

// CheckCalendar validates a wall-clock reading.
func CheckCalendar(c *command.Calendar) error {
	if c.GetAt() < 0 || c.GetAt() > wallclock.Max {
		return errors.New("the wall-clock time is out of range")
	}
	return nil
}
