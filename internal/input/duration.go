package input

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"time"

	"github.com/doubledutch-lock/doubledutch/client/values"
)

// units maps the accepted unit names to their lengths.
var units = map[string]time.Duration{
	"ns": time.Nanosecond, "us": time.Microsecond, "µs": time.Microsecond, "μs": time.Microsecond,
	"ms": time.Millisecond,
	"s":  time.Second, "sec": time.Second, "second": time.Second, "seconds": time.Second,
	"m": time.Minute, "min": time.Minute, "minute": time.Minute, "minutes": time.Minute,
	"h": time.Hour, "hour": time.Hour, "hours": time.Hour,
	"d": day, "day": day, "days": day,
	"w": 7 * day, "week": 7 * day, "weeks": 7 * day,
}

// day is always 24 hours, regardless of daylight saving time.
const day = 24 * time.Hour

var (
	durationPattern = regexp.MustCompile(`^(?:[0-9]*\.?[0-9]+ *[a-zµμ]+ *)+$`)
	durationPart    = regexp.MustCompile(`([0-9]*\.?[0-9]+) *([a-zµμ]+)`)
)

// Duration parses a non-negative duration such as 30s, 1.5h, 1h30m, 2d or 1w. A bare number means
// seconds.
func Duration(text string) (time.Duration, error) {
	errInvalid := fmt.Errorf("%.100q is not a duration; use a value such as 30s, 5m or 2d, or a number of seconds",
		text)
	trimmed := values.Unquote(text)

	nanos, err := strconv.ParseFloat(trimmed, 64)
	nanos *= float64(time.Second)
	if err != nil {
		if d, err := time.ParseDuration(trimmed); err == nil && d >= 0 {
			return d, nil
		}

		// time.ParseDuration knows no days, weeks, spaces or spelled-out units.
		if !durationPattern.MatchString(trimmed) {
			return 0, errInvalid
		}
		nanos = 0
		for _, part := range durationPart.FindAllStringSubmatch(trimmed, -1) {
			number, err := strconv.ParseFloat(part[1], 64)
			unit, known := units[part[2]]
			if err != nil || !known {
				return 0, errInvalid
			}
			nanos += number * float64(unit)
		}
	}

	if !(nanos >= 0 && nanos < math.MaxInt64) { // also catches NaN
		return 0, errInvalid
	}
	return time.Duration(nanos), nil
}
