package schedule

import (
	"regexp"
	"strconv"
	"strings"

	"github.com/netresearch/go-cron"
)

const daysPerWeek = 7

// weekdayNames starts with Sunday.
var weekdayNames = strings.Fields("sun mon tue wed thu fri sat")

// weekdays is a set of weekdays. Bit 0 is Sunday.
type weekdays uint64

const everyWeekday weekdays = 1<<daysPerWeek - 1

// weekdaysOf returns the weekdays that spec has in every week, which excludes those with L or #.
func weekdaysOf(spec *cron.SpecSchedule) weekdays { return weekdays(spec.Dow) & everyWeekday }

func (w weekdays) has(day int) bool { return w&(1<<day) != 0 }

// String spells the set as a field of an expression, such as mon-wed,fri.
func (w weekdays) String() string {
	var items []string
	for day := 0; day < daysPerWeek; day++ {
		if !w.has(day) {
			continue
		}

		first := day
		for w.has(day + 1) {
			day++
		}
		if day == first {
			items = append(items, weekdayNames[day])
		} else {
			items = append(items, weekdayNames[first]+"-"+weekdayNames[day])
		}
	}
	return strings.Join(items, ",")
}

// quartzItem matches a number from 1 to 7, with an optional end of its range and an optional step.
var quartzItem = regexp.MustCompile(`^([1-7])(?:-([1-7]))?(?:/([1-7]))?$`)

// weekdaysInQuartz returns what a field of numbers means in Quartz and AWS, where 1 is Sunday. It
// reports false if the field has anything but numbers from 1 to 7.
func weekdaysInQuartz(field string) (set weekdays, ok bool) {
	for item := range strings.SplitSeq(field, ",") {
		match := quartzItem.FindStringSubmatch(item)
		if match == nil {
			return 0, false
		}

		first := numberOr(match[1], 0)
		last := first
		if match[3] != "" {
			last = daysPerWeek
		}
		last = numberOr(match[2], last)
		if last < first { // the range wraps around
			last += daysPerWeek
		}

		for number := first; number <= last; number += numberOr(match[3], 1) {
			set |= 1 << ((number - 1) % daysPerWeek)
		}
	}
	return set, true
}

func numberOr(text string, fallback int) int {
	if number, err := strconv.Atoi(text); err == nil {
		return number
	}
	return fallback
}
