package redis

import (
	"math"
	"strings"
	"time"
)

// Whoever asks for a longer lifetime than forever means none: php-lock asks for a thousand years if its user does not say how long.
const forever = 100 * 365 * 24 * time.Hour

// left is the rest of a lifetime for TTL, rounded as Redis does.
func left(v value, unit time.Duration) int64 {
	switch {
	case !v.exists:
		return -2
	case v.left == 0:
		return -1
	}
	return int64((v.left + unit/2) / unit)
}

// lifetime reads the lifetime that a command has in one of the units of SET.
func lifetime(command, unit, s string) (time.Duration, error) {
	d, err := duration(command, unit, s)
	if err == nil && d <= 0 {
		return 0, errExpireTime(command)
	}
	if err == nil && strings.HasSuffix(unit, "AT") {
		// A time in the past means that the key expires at once.
		d = max(time.Millisecond, time.Until(time.Unix(0, int64(d))))
	}
	return d, err
}

func duration(command, unit, s string) (time.Duration, error) {
	n, err := whole(s)
	if err != nil {
		return 0, err
	}
	each := time.Second
	if unit[0] == 'P' {
		each = time.Millisecond
	}
	d := time.Duration(n) * each
	if d/each != time.Duration(n) {
		if n > 0 && n < math.MaxInt64/2/int64(each/time.Millisecond) {
			return math.MaxInt64, nil // longer than forever
		}
		return 0, errExpireTime(command)
	}
	return d, nil
}

func errExpireTime(command string) fault {
	return fault("ERR invalid expire time in '" + command + "' command")
}

// expire is EXPIRE and its relatives. A time that is over deletes the key.
func expire(command, unit string) func(t *tx, w []string) (any, error) {
	return func(t *tx, w []string) (any, error) {
		left, err := duration(command, unit, w[1])
		if err != nil {
			return nil, err
		}
		if strings.HasSuffix(unit, "AT") {
			left = time.Until(time.Unix(0, int64(left)))
		}
		k, err := t.key(w[0])
		if err != nil || !k.now.exists {
			return int64(0), err
		}
		if len(w) > 2 {
			if does, err := applies(strings.ToUpper(w[2]), k.now.left, left); err != nil || !does {
				return int64(0), err
			}
		}
		if left <= 0 {
			return int64(1), t.remove(w[0], k)
		}
		v := k.now
		v.left = left
		return int64(1), t.put(w[0], k, v)
	}
}

// applies reports whether a key whose lifetime is old gets the new one under a condition of EXPIRE. 0 is a lifetime without end.
func applies(condition string, old, left time.Duration) (bool, error) {
	switch condition {
	case "NX":
		return old == 0, nil
	case "XX":
		return old != 0, nil
	case "GT":
		return old != 0 && left > old, nil
	case "LT":
		return old == 0 || left < old, nil
	}
	return false, fault("ERR Unsupported option " + condition[:min(len(condition), 40)])
}

func persist(t *tx, w []string) (any, error) {
	k, err := t.key(w[0])
	if err != nil || !k.now.exists || k.now.left == 0 {
		return int64(0), err
	}
	v := k.now
	v.left = 0
	return int64(1), t.put(w[0], k, v)
}
