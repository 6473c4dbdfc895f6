package schedule

import (
	"fmt"
	"math/bits"
	"slices"
	"strconv"
	"strings"
	"time"
)

// This file tells people what a schedule means. Programs must not depend on the wording.

// describedTimes is how many scheduled times a description lists.
const describedTimes = 3

// Description is what a schedule means.
type Description struct {
	// Text is one line of whole sentences.
	Text string
	// IsWarning means that other schedulers run the same expression on other days.
	IsWarning bool
}

// slotDescription is the description that holds during the slot that ends at end.
type slotDescription struct {
	Description
	end time.Time
}

// Describe explains the schedule's days, and lists its scheduled times from next on. next must be
// the end of a slot.
func (s *Schedule) Describe(next time.Time) Description {
	if known := s.described.Load(); known != nil && known.end.Equal(next) {
		return known.Description
	}

	description := s.describeDays()
	if description.Text != "" {
		description.Text += " "
	}
	description.Text += "Next times: " + strings.Join(s.timesFrom(next), ", ") + "."

	s.described.Store(&slotDescription{description, next})
	return description
}

// timesFrom formats the scheduled time next, and those that follow it.
func (s *Schedule) timesFrom(next time.Time) []string {
	layout := "Mon 2006-01-02 15:04 MST"
	if s.every%time.Minute != 0 {
		layout = "Mon 2006-01-02 15:04:05.999 MST"
	}

	times := []string{next.In(s.zone).Format(layout)}
	for len(times) < describedTimes {
		var err error
		if next, err = s.after(next); err != nil {
			break
		}
		times = append(times, next.In(s.zone).Format(layout))
	}
	return times
}

// after returns the scheduled time that follows the given one.
func (s *Schedule) after(scheduled time.Time) (time.Time, error) {
	if s.cron == nil {
		return scheduled.Add(s.every), nil
	}
	_, end, err := s.cronSlot(scheduled) // Slot would displace the current slot from its cache
	return end, err
}

// describeDays explains the day fields. The text is empty if they speak for themselves.
func (s *Schedule) describeDays() Description {
	if len(s.fields) != len(fieldRanges) { // an interval, or a descriptor such as @daily
		return Description{}
	}
	if eitherDayIsEnough(s.cron) {
		return Description{Text: s.explainEitherDay(), IsWarning: true}
	}

	here := weekdaysOf(s.cron)
	if here == everyWeekday {
		return Description{}
	}

	// Only an expression from Spring, Quartz or AWS has a question mark.
	weekday := s.fields[weekdayField]
	if inQuartz, ok := weekdaysInQuartz(weekday); ok && s.fields[dayField] == "?" && inQuartz != here {
		text := fmt.Sprintf("The weekday %s is %s here, but %s in Quartz and AWS. Write %q, or %q to keep these days.",
			weekday, here, inQuartz, s.onWeekday(inQuartz.String()), s.onWeekday(here.String()))
		return Description{Text: text, IsWarning: true}
	}

	weekly := strings.Join(slices.DeleteFunc(strings.Split(weekday, ","), hasMonthDay), ",")
	if strings.ContainsAny(weekly, digits) {
		return Description{Text: fmt.Sprintf("The weekday %s is %s.", escaped(weekly), here)}
	}
	return Description{}
}

// explainEitherDay says what two restricted day fields mean, and how to run only if both match.
func (s *Schedule) explainEitherDay() string {
	days := weekdaysOf(s.cron)
	meaning := fmt.Sprintf("%q runs on day %s of the month and also on every %s, because either day field is enough.",
		strings.Join(s.fields, " "), escaped(s.fields[dayField]), days)

	const firstWeek = (1<<daysPerWeek - 1) << 1 // the days 1 to 7
	for week, ordinal := range []string{"first", "second", "third", "fourth"} {
		if s.cron.Dom == firstWeek<<(week*daysPerWeek) && bits.OnesCount64(uint64(days)) == 1 {
			line := s.onWeekday(fmt.Sprintf("%s#%d", days, week+1))
			return fmt.Sprintf("%s For only the %s %s of the month, write %q.", meaning, ordinal, days, line)
		}
	}
	return meaning + " If both must match, put * into one field, and check that condition in the job."
}

// onWeekday returns the expression with the given weekday field, and any day of the month.
func (s *Schedule) onWeekday(weekday string) string {
	fields := slices.Clone(s.fields)
	fields[dayField] = "*"
	fields[weekdayField] = weekday
	return strings.Join(fields, " ")
}

// escaped makes a field safe for a log. The parser accepts any text after "*-".
func escaped(field string) string {
	quoted := strconv.Quote(field)
	return quoted[1 : len(quoted)-1]
}
