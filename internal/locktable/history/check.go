package history

import (
	"errors"
	"fmt"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// Check verifies the lists and counters of h, and that it was pruned with the given limits.
func (h *Log) Check(now grant.Time, lastToken uint64, retention time.Duration, limit int, maxText uint64) error {
	if len(h.list) > 0 && h.list[0].dropped != 0 {
		return errors.New("the oldest past lease was dropped")
	}

	n := 0
	text := uint64(0)
	lastEnded := grant.Time(0)
	recomputed := make(map[*lockHistory]*lockHistory, len(h.byLock))
	for _, entry := range h.list {
		if entry.dropped != 0 {
			continue
		}
		perLock := recomputed[entry.lock]
		switch {
		case entry.Name == "" || entry.Token == 0 || entry.Token > lastToken:
			return fmt.Errorf("%q: a past lease without a name, or with an invalid fencing token", entry.Name)
		case entry.Since < 0 || entry.Since > entry.Ended || entry.Ended > now ||
			entry.Ended < lastEnded || entry.Waited < 0:
			return fmt.Errorf("%q: a past lease at an invalid time", entry.Name)
		case entry.Size > 0 && entry.Mode != grant.Exclusive:
			return fmt.Errorf("%q: a past lease of a shared permit", entry.Name)
		case entry.lock == nil || entry.lock != h.byLock[entry.Name]:
			return fmt.Errorf("%q: its past leases are not in the index", entry.Name)
		case perLock == nil:
			perLock = &lockHistory{oldest: entry}
			recomputed[entry.lock] = perLock
		case perLock.newest.next != entry:
			return fmt.Errorf("%q: its past leases are not linked", entry.Name)
		}

		n++
		text += entry.textBytes()
		lastEnded = entry.Ended
		perLock.newest = entry
		perLock.n++
		perLock.micros += entry.micros()
	}

	for indexed, perLock := range recomputed {
		if *indexed != *perLock {
			return fmt.Errorf("%q: its past leases are not those of the index", perLock.oldest.Name)
		}
	}

	switch {
	case n != h.n || text != h.textBytes:
		return fmt.Errorf("%d past leases with %d bytes of text, counted as %d with %d", n, text, h.n, h.textBytes)
	case n > limit || text > maxText:
		return fmt.Errorf("%d past leases with %d bytes of text are too many", n, text)
	case n > 0 && h.list[0].Ended.Add(retention) <= now:
		return errors.New("a past lease is too old")
	case len(h.list) > 2*n+1024:
		return fmt.Errorf("%d past leases are kept for %d", len(h.list), n)
	case len(recomputed) != len(h.byLock):
		return fmt.Errorf("%d locks with past leases, %d in the index", len(recomputed), len(h.byLock))
	}
	return nil
}
