package history

import (
	"errors"
	"fmt"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// Check verifies the lists and counters of h, and that it was pruned with the given limits.
func (h *Log) Check(now grant.Time, lastToken uint64, retention time.Duration, most int, maxText uint64) error {
	if len(h.list) > 0 && h.list[0].dropped != 0 {
		return errors.New("the oldest past lease was dropped")
	}
	n, text, last := 0, uint64(0), grant.Time(0)
	of := make(map[*lockHistory]*lockHistory, len(h.byLock)) // recomputed
	for _, p := range h.list {
		if p.dropped != 0 {
			continue
		}
		l := of[p.lock]
		switch {
		case p.Name == "" || p.Token == 0 || p.Token > lastToken:
			return fmt.Errorf("%q: a past lease without a name, or with an invalid fencing token", p.Name)
		case p.Since < 0 || p.Since > p.Ended || p.Ended > now || p.Ended < last || p.Waited < 0:
			return fmt.Errorf("%q: a past lease at an invalid time", p.Name)
		case p.Slots > 0 && p.Mode != grant.Exclusive:
			return fmt.Errorf("%q: a past lease of a shared permit", p.Name)
		case p.lock == nil || p.lock != h.byLock[p.Name]:
			return fmt.Errorf("%q: its past leases are not in the index", p.Name)
		case l == nil:
			l = &lockHistory{oldest: p}
			of[p.lock] = l
		case l.newest.next != p:
			return fmt.Errorf("%q: its past leases are not linked", p.Name)
		}
		n, text, last = n+1, text+p.textBytes(), p.Ended
		l.newest, l.n, l.micros = p, l.n+1, l.micros+p.micros()
	}
	for have, l := range of {
		if *have != *l {
			return fmt.Errorf("%q: its past leases are not those of the index", l.oldest.Name)
		}
	}
	switch {
	case n != h.n || text != h.text:
		return fmt.Errorf("%d past leases with %d bytes of text, counted as %d with %d", n, text, h.n, h.text)
	case n > most || text > maxText:
		return fmt.Errorf("%d past leases with %d bytes of text are too many", n, text)
	case n > 0 && h.list[0].Ended.Add(retention) <= now:
		return errors.New("a past lease is too old")
	case len(h.list) > 2*n+1024:
		return fmt.Errorf("%d past leases are kept for %d", len(h.list), n)
	case len(of) != len(h.byLock):
		return fmt.Errorf("%d locks with past leases, %d in the index", len(of), len(h.byLock))
	}
	return nil
}
