package schedule

import (
	"fmt"
	"regexp"
	"strings"
)

// This file advises users whose expression has too many fields. It usually comes from one of these:
//
//	Spring  second minute hour day month weekday         1 is Monday; both day fields must match
//	Quartz  second minute hour day month weekday [year]  1 is Sunday; one day field is ?
//	AWS            minute hour day month weekday year    as in Quartz

const fieldOrder = "The fields are minute, hour, day of month, month and weekday"

var (
	// weekdayNumber matches a weekday that is written as a number, but not the number in MON#1.
	weekdayNumber = regexp.MustCompile(`(^|[,-])\d`)
	// sundayToSunday matches a range that can be one day or seven, because SUN is 0 here and 7 in Spring.
	sundayToSunday = regexp.MustCompile(`(?i)0-sun|sun-7`)
	// extraField matches the start of a weekday or a year, which the sixth field can be.
	extraField = regexp.MustCompile(`(?i)^([\d*?]|l$|sun|mon|tue|wed|thu|fri|sat)`)
	// stepAfterName matches a step such as the one in JAN/3.
	stepAfterName = regexp.MustCompile(`(?i)[a-z]/`)
)

// foreignExpression is an expression of six or seven fields.
type foreignExpression struct {
	second, year string
	fields       []string // the other five
	// assumption says which fields were taken for the second and the year.
	assumption string
}

// adviseOnExtraFields says how to rewrite an expression of more than five fields.
func adviseOnExtraFields(fields []string) string {
	if line := strings.Join(fields, " "); strings.Contains(line, ", ") || strings.Contains(line, " ,") {
		return "A list must not contain spaces"
	}

	switch {
	case isCrontabLine(fields):
		return "If the schedule is followed by a command, remove that"
	case len(fields) > 7:
		return fieldOrder
	case len(fields) == 7:
		return foreignExpression{
			second: fields[0], fields: fields[1:6], year: fields[6],
			assumption: "the first field is the seconds and the last the year",
		}.advice()
	case fields[dayField] == "?" || fields[weekdayField] == "?":
		// Only AWS has its day fields there. The parser accepts ? in every field, so removing the
		// first field would give a valid expression with another meaning.
		return foreignExpression{
			second: "0", fields: fields[:5], year: fields[5],
			assumption: "the last field is the year",
		}.advice()
	}
	return foreignExpression{
		second: fields[0], fields: fields[1:], year: "*",
		assumption: "the first field is the seconds",
	}.advice()
}

// isCrontabLine reports whether five valid fields are followed by a path or a word that no field has.
func isCrontabLine(fields []string) bool {
	_, err := parse(strings.Join(fields[:5], " "))
	return err == nil && !extraField.MatchString(fields[5])
}

// advice names a line to copy only if that has the same days here as in each scheduler that the
// expression can come from.
func (e foreignExpression) advice() string {
	if strings.Trim(e.second, "0") != "" || e.year != "*" {
		return fieldOrder + `; neither seconds nor years are supported. For an interval of less than a minute, use "every"`
	}

	line := strings.Join(e.fields, " ")
	spec, err := parse(line)
	weekday := e.fields[weekdayField]
	mayBeQuartz := e.fields[dayField] == "?" || weekday == "?"

	switch {
	case err != nil:
		return fmt.Sprintf("%s. In %q, %s", fieldOrder, line, err)
	case neverMatches(spec):
		return fmt.Sprintf("%s, and %q never matches any date", fieldOrder, line)
	case eitherDayIsEnough(spec):
		return fieldOrder + ". If both day fields are restricted, either is enough for a run here, unlike in Spring"
	case strings.Contains(weekday, "/"), sundayToSunday.MatchString(weekday), mayBeQuartz && weekdayNumber.MatchString(weekday):
		return fieldOrder + ". List the weekdays by name, because numbers and steps count from Monday in Spring, " +
			"but from Sunday in Quartz and AWS"
	case mayBeQuartz && hasMonthDay(weekday) && strings.Contains(weekday, ","):
		return fieldOrder + ". In a list of weekdays with L or #, every item counts here, unlike in Quartz"
	case mayBeQuartz && stepAfterName.MatchString(e.fields[monthField]):
		return fieldOrder + ". List the months, because Quartz ignores a step after a month's name"
	}
	return fmt.Sprintf("If %s, write %q", e.assumption, line)
}
