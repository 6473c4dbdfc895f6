package schedule

import (
	"strings"
	"testing"
	"time"
)

func mustCron(t *testing.T, expression, zone string) *Schedule {
	t.Helper()
	s, err := Cron(expression, zone)
	if err != nil {
		t.Fatalf("%q: %v", expression, err)
	}
	return s
}

// dayRule says whether a job runs on a date. The rules step through the calendar, and so share no
// arithmetic with the parser.
type dayRule func(date time.Time) bool

func isLastDay(date time.Time) bool { return date.AddDate(0, 0, 1).Month() != date.Month() }

func every(weekday time.Weekday) dayRule {
	return func(date time.Time) bool { return date.Weekday() == weekday }
}

func last(weekday time.Weekday) dayRule {
	return func(date time.Time) bool {
		return date.Weekday() == weekday && date.AddDate(0, 0, 7).Month() != date.Month()
	}
}

func nth(n int, weekday time.Weekday) dayRule {
	return func(date time.Time) bool {
		count := 0
		for earlier := date; earlier.Month() == date.Month(); earlier = earlier.AddDate(0, 0, -7) {
			count++
		}
		return date.Weekday() == weekday && count == n
	}
}

func either(a, b dayRule) dayRule {
	return func(date time.Time) bool { return a(date) || b(date) }
}

func inFebruary(rule dayRule) dayRule {
	return func(date time.Time) bool { return date.Month() == time.February && rule(date) }
}

// firstInstantAt returns the first minute at which the zone's clocks show wall or a later time.
func firstInstantAt(wall time.Time, zone *time.Location) time.Time {
	const step = 15 * time.Minute // all of today's offsets are multiples of it
	for instant := wall.Add(-15 * time.Hour); ; instant = instant.Add(step) {
		_, offset := instant.In(zone).Zone()
		if shown := instant.Add(time.Duration(offset) * time.Second); !shown.Before(wall) {
			return instant
		}
	}
}

// Each job runs at 02:30, which several of the zones skip or repeat on such Sundays.
func TestMonthDaysOverTenYears(t *testing.T) {
	zones := []string{"UTC", "Europe/Zurich", "America/New_York", "Australia/Lord_Howe", "Pacific/Kiritimati"}
	from, until := at(t, "2027-01-01T02:30:00Z"), at(t, "2037-01-01T00:00:00Z")

	for days, runsOn := range map[string]dayRule{
		"L * *":           isLastDay,
		"l FEB ?":         inFebruary(isLastDay),
		"15,L * *":        either(isLastDay, func(date time.Time) bool { return date.Day() == 15 }),
		"* * MON#1":       nth(1, time.Monday),
		"? * sun#2":       nth(2, time.Sunday),
		"* * THU#3":       nth(3, time.Thursday),
		"* 2 Sat#4":       inFebruary(nth(4, time.Saturday)),
		"* * FRIL":        last(time.Friday),
		"? * sunl":        last(time.Sunday),
		"* * SUN#1,THUL":  either(nth(1, time.Sunday), last(time.Thursday)),
		"* * WED#4,WEDL":  either(nth(4, time.Wednesday), last(time.Wednesday)),
		"* FEB TUE#2,THU": inFebruary(either(nth(2, time.Tuesday), every(time.Thursday))),
	} {
		var walls []time.Time
		for wall := from; wall.Before(until); wall = wall.AddDate(0, 0, 1) {
			if runsOn(wall) {
				walls = append(walls, wall)
			}
		}

		for _, zone := range zones {
			t.Run(days+" in "+zone, func(t *testing.T) {
				s := mustCron(t, "30 2 "+days, zone)
				wantStart := firstInstantAt(walls[0], s.zone)
				for _, wall := range walls[1:] {
					wantEnd := firstInstantAt(wall, s.zone)
					start, end, err := s.Slot(wantStart)
					if err != nil {
						t.Fatalf("at %v: %v", wantStart, err)
					}
					if !start.Equal(wantStart) || !end.Equal(wantEnd) {
						t.Fatalf("got the slot %v to %v, want %v to %v", start, end, wantStart, wantEnd)
					}
					wantStart = wantEnd
				}
			})
		}
	}
}

func TestAmbiguousOrUnsupportedMonthDaysAreRejected(t *testing.T) {
	const forms, otherField = "the supported forms are", "the other day field must be *"
	for expression, want := range map[string]string{
		"0 0 ? * 6L":       "6L is SATL in Spring, but FRIL in Quartz and AWS",
		"0 0 * * 2#1":      "2#1 is TUE#1 in Spring, but MON#1 in Quartz and AWS",
		"0 0 * * MON,7l":   "7L is SUNL in Spring, but SATL in Quartz and AWS",
		"0 0 * * 1#4":      "1#4 is MON#4 in Spring, but SUN#4 in Quartz and AWS",
		"0 0 L * FRI":      otherField,
		"0 0 L * FRIL":     otherField,
		"0 0 1-7 * MON#1":  otherField,
		"0 0 */2 * FRIL":   otherField,
		"0 0 * * MON#5":    forms,
		"0 0 * * MON#0":    forms,
		"0 0 * * 2#5":      forms,
		"0 0 L-3 * *":      forms,
		"0 0 1-L * *":      forms,
		"0 0 15W * *":      forms,
		"0 0 LW * *":       forms,
		"0 0 L,15W * *":    forms,
		"0 0 * * FRI#L":    forms,
		"0 0 * * L":        forms,
		"0 0 * * MON-FRIL": forms,
		"H 0 * * THU":      forms,
		"0 0 * * THURSDAY": `"thursday" is neither a number nor a valid name`,
		"61 0 L * *":       "above maximum",
	} {
		_, err := Cron(expression, "")
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want an error with %q", expression, err, want)
		}
	}
}

func TestEveryNameIsAcceptedInCapitals(t *testing.T) {
	for i, field := range fieldRanges {
		for _, name := range field.names {
			fields := strings.Fields("0 0 * * *")
			fields[i] = strings.ToUpper(name)
			mustCron(t, strings.Join(fields, " "), "")
		}
	}
}

func TestCanonicalChangesOnlyWhatAnOlderNodeRejects(t *testing.T) {
	for expression, want := range map[string]string{
		" 0  9 * *\tMON ":     "0 9 * * MON",
		"0 9 * JAN MON-THU":   "0 9 * JAN MON-thu",
		"0 9 * * tHu,THU-SAT": "0 9 * * thu,thu-SAT",
		"0 9 * * Thu":         "0 9 * * Thu",
		"0 9 * * THU-FRI/2":   "0 9 * * THU-FRI/2", // the parser never sees a range with so long a step
	} {
		if got := Canonical(expression); got != want {
			t.Errorf("%q: got %q, want %q", expression, got, want)
		}
	}
}
