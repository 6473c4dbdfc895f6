package schedule

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

// This file compares Slot with a walk through the calendar, which shares no code with it.

const oneDay = 24 * time.Hour

// drawnField is a field of an expression, and the values that it matches.
type drawnField struct {
	text              string
	first, last, step int
}

func (f drawnField) has(value int) bool {
	return f.first <= value && value <= f.last && (value-f.first)%f.step == 0
}

func (f drawnField) isStar() bool { return f.text[0] == '*' }

// drawField returns a field for the values from low to high. It often starts or ends at likely.
func drawField(random *rand.Rand, low, high, likely int) drawnField {
	other := low + random.IntN(high-low+1)
	switch random.IntN(6) {
	case 0, 1:
		return drawnField{"*", low, high, 1}
	case 2:
		step := 2 + random.IntN(high-low)
		return drawnField{fmt.Sprint("*/", step), low, high, step}
	case 3:
		return drawnField{fmt.Sprint(likely), likely, likely, 1}
	case 4:
		return drawnField{fmt.Sprint(other), other, other, 1}
	}
	first, last := min(likely, other), max(likely, other)
	return drawnField{fmt.Sprint(first, "-", last), first, last, 1}
}

// drawnLine is a random expression in a time zone.
type drawnLine struct {
	minute, hour, day, month, weekday drawnField
	zone                              *time.Location
}

// drawLine returns a line that often matches the first minute that a change skips or follows.
func drawLine(random *rand.Rand, change time.Time) drawnLine {
	wall := clockAt(change.Add(-time.Minute), change.Location()).Add(time.Minute)
	return drawnLine{
		minute:  drawField(random, 0, 59, wall.Minute()),
		hour:    drawField(random, 0, 23, wall.Hour()),
		day:     drawField(random, 1, 31, wall.Day()),
		month:   drawField(random, 1, 12, int(wall.Month())),
		weekday: drawField(random, 0, 6, int(wall.Weekday())),
		zone:    change.Location(),
	}
}

func (l drawnLine) String() string {
	return strings.Join([]string{l.minute.text, l.hour.text, l.day.text, l.month.text, l.weekday.text}, " ")
}

// clockAt returns what the zone's clocks show at an instant, as a time in UTC.
func clockAt(instant time.Time, zone *time.Location) time.Time {
	local := instant.In(zone)
	year, month, day := local.Date()
	hour, minute, _ := local.Clock()
	return time.Date(year, month, day, hour, minute, 0, 0, time.UTC)
}

func (l drawnLine) matchesDate(wall time.Time) bool {
	if !l.month.has(int(wall.Month())) {
		return false
	}
	if l.day.isStar() || l.weekday.isStar() {
		return l.day.has(wall.Day()) && l.weekday.has(int(wall.Weekday()))
	}
	return l.day.has(wall.Day()) || l.weekday.has(int(wall.Weekday()))
}

func (l drawnLine) matches(wall time.Time) bool {
	return l.minute.has(wall.Minute()) && l.hour.has(wall.Hour()) && l.matchesDate(wall)
}

// runsOn returns the runs on a day of UTC, by looking at the clock every minute, as a daemon would.
func (l drawnLine) runsOn(day time.Time) []time.Time {
	if !slices.ContainsFunc([]time.Time{day.Add(-oneDay), day, day.Add(oneDay)}, l.matchesDate) {
		return nil
	}
	followsElapsedTime := l.minute.isStar() || l.hour.isStar() || l.hour.text == "0-23"

	var runs []time.Time
	from := day.Add(-3 * time.Hour) // the day may start among repeated times
	latest := clockAt(from, l.zone)
	for now := from; now.Before(day.Add(oneDay)); now = now.Add(time.Minute) {
		wall := clockAt(now, l.zone)
		isDue := followsElapsedTime && l.matches(wall)
		for !followsElapsedTime && latest.Before(wall) {
			latest = latest.Add(time.Minute)
			isDue = isDue || l.matches(latest)
		}
		if isDue && !now.Before(day) {
			runs = append(runs, now)
		}
	}
	return runs
}

// walkToSlot returns the last run up to at and the first one after it. Either is zero if there is
// none within 45 years.
func (l drawnLine) walkToSlot(at time.Time) (start, end time.Time) {
	const maxDays = 45 * 366
	today := at.UTC().Truncate(oneDay)
	for i := 0; i < maxDays && start.IsZero(); i++ {
		for _, run := range l.runsOn(today.AddDate(0, 0, -i)) {
			if !run.After(at) {
				start = run
			}
		}
	}
	for i := 0; i < maxDays && end.IsZero(); i++ {
		for _, run := range slices.Backward(l.runsOn(today.AddDate(0, 0, i))) {
			if run.After(at) {
				end = run
			}
		}
	}
	return start, end
}

// zoneChanges returns changes of offset of many kinds: at midnight, by half an hour, by two hours,
// for Ramadan, and by a whole day.
func zoneChanges(t *testing.T) []time.Time {
	t.Helper()
	var changes []time.Time
	for _, c := range []struct {
		zone string
		year int
	}{
		{"Europe/Berlin", 2026},
		{"America/New_York", 2045},
		{"America/Santiago", 2024},
		{"America/Havana", 2024},
		{"Australia/Lord_Howe", 2026},
		{"Antarctica/Troll", 2026},
		{"Africa/Casablanca", 2024},
		{"Pacific/Apia", 2011},
	} {
		zone, err := time.LoadLocation(c.zone)
		if err != nil {
			t.Fatal(err)
		}
		_, change := time.Date(c.year, time.January, 2, 0, 0, 0, 0, zone).ZoneBounds()
		for change.Year() == c.year {
			changes = append(changes, change)
			_, change = change.ZoneBounds()
		}
	}
	return changes
}

// drawMoment returns a time within hours, days or months of a change.
func drawMoment(random *rand.Rand, change time.Time) time.Time {
	spans := []time.Duration{2 * time.Hour, 2 * oneDay, 8 * oneDay, 200 * oneDay}
	span := spans[random.IntN(len(spans))]
	moment := change.Add(time.Duration(random.Int64N(int64(2*span))) - span)
	if random.IntN(2) == 0 {
		return moment.Truncate(time.Hour) // often the very start of a slot
	}
	return moment
}

func TestSlotsAgreeWithAWalkThroughTheCalendar(t *testing.T) {
	cases := 5000
	if testing.Short() {
		cases = 500
	}
	random := rand.New(rand.NewPCG(3, 4))
	changes := zoneChanges(t)

	compared := 0
	for range cases {
		change := changes[random.IntN(len(changes))]
		line := drawLine(random, change)
		moment := drawMoment(random, change)
		wantStart, wantEnd := line.walkToSlot(moment)
		if wantStart.IsZero() || wantEnd.IsZero() {
			continue
		}

		compared++
		start, end, err := mustCron(t, line.String(), line.zone.String()).Slot(moment)
		if err != nil || !start.Equal(wantStart) || !end.Equal(wantEnd) {
			t.Errorf("%q in %s at %v: got %v to %v (%v), want %v to %v",
				line, line.zone, moment, start, end, err, wantStart, wantEnd)
		}
	}
	if compared < cases*9/10 {
		t.Errorf("only %d of %d lines have a slot", compared, cases)
	}
}
