package service

import (
	"strconv"
	"strings"
	"time"
)

// ParseSeconds parses decimal seconds with an optional fraction, such as "30" or "0.25", rounding
// up to the nanosecond. It rejects signs, exponents, "inf", hexadecimal, the empty string and
// values above MaxSeconds.
func ParseSeconds(text string) (time.Duration, bool) {
	whole, fraction, hasDot := strings.Cut(text, ".")
	if !Digits(whole) || hasDot && !Digits(fraction) {
		return 0, false
	}

	whole = strings.TrimLeft(whole, "0")
	if len(whole) > 10 {
		return 0, false
	}
	seconds, _ := strconv.ParseInt("0"+whole, 10, 64)
	if seconds > MaxSeconds {
		return 0, false
	}
	return time.Duration(seconds)*time.Second + nanos(fraction), true
}

// nanos parses the digits after the decimal point, rounding up after the ninth.
func nanos(fraction string) time.Duration {
	var d time.Duration
	for i := range 9 {
		d *= 10
		if i < len(fraction) {
			d += time.Duration(fraction[i] - '0')
		}
	}
	if len(fraction) > 9 && strings.Trim(fraction[9:], "0") != "" {
		d++
	}
	return d
}

// Digits reports whether s consists of one or more decimal digits.
func Digits(s string) bool {
	for i := range len(s) {
		if s[i] < '0' || s[i] > '9' {
			return false
		}
	}
	return s != ""
}

// ParseWait is like ParseSeconds, but also accepts a negative value, which means no timeout and is
// returned as -1.
func ParseWait(text string) (time.Duration, bool) {
	rest, negative := strings.CutPrefix(text, "-")
	wait, ok := ParseSeconds(rest)
	if ok && negative && wait > 0 {
		return -1, true
	}
	return AtLeastMinTTL(wait), ok
}

// AtLeastMinTTL rounds a positive duration up to at least MinTTL.
func AtLeastMinTTL(d time.Duration) time.Duration {
	if d > 0 && d < MinTTL {
		return MinTTL
	}
	return d
}

// AppendSeconds appends d in seconds, without trailing zeros. A negative duration becomes 0.
func AppendSeconds(b []byte, d time.Duration) []byte {
	if d < 0 {
		d = 0
	}
	b = strconv.AppendInt(b, int64(d/time.Second), 10)
	rest := d % time.Second
	if rest == 0 {
		return b
	}

	b = append(b, '.')
	for unit := time.Second / 10; rest > 0; unit /= 10 {
		b = append(b, '0'+byte(rest/unit))
		rest %= unit
	}
	return b
}

// AppendMillis is like AppendSeconds but rounds down to the millisecond, so that a client is never
// told that it has more time than it does.
func AppendMillis(b []byte, d time.Duration) []byte {
	return AppendSeconds(b, d.Truncate(time.Millisecond))
}

// SecondsText is like AppendSeconds but returns a string.
func SecondsText(d time.Duration) string { return string(AppendSeconds(nil, d)) }
