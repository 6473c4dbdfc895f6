package history

import (
	"errors"
	"fmt"

	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// Check verifies the lists and counters of h, and that it was pruned with the given limits.
func (h *Log) Check(now grant.Time, lastToken uint64, limits Limits) error {
	if h.cut < 0 || h.cut > now || (h.cut != 0 && !limits.Fair) {
		return errors.New("the history was cut at an invalid time, or before it was fair")
	}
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
		case perLock == nil && entry.olderOfLock == nil:
			perLock = &lockHistory{oldest: entry}
			recomputed[entry.lock] = perLock
		case perLock == nil || perLock.newest.newerOfLock != entry || perLock.newest != entry.olderOfLock:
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
		if *indexed != *perLock || perLock.newest.newerOfLock != nil {
			return fmt.Errorf("%q: its past leases are not those of the index", perLock.oldest.Name)
		}
	}

	switch {
	case n != h.n || text != h.textBytes:
		return fmt.Errorf("%d past leases with %d bytes of text, counted as %d with %d", n, text, h.n, h.textBytes)
	case n > limits.Leases || text > limits.TextBytes:
		return fmt.Errorf("%d past leases with %d bytes of text are too many", n, text)
	case n > 0 && h.list[0].Ended.Add(limits.Retention) <= now:
		return errors.New("a past lease is too old")
	case len(h.list) > 2*n+1024:
		return fmt.Errorf("%d past leases are kept for %d", len(h.list), n)
	case len(recomputed) != len(h.byLock):
		return fmt.Errorf("%d locks with past leases, %d in the index", len(recomputed), len(h.byLock))
	}
	return h.shares.check(h.list)
}

// check verifies that the shares have exactly the leases in list that have not been dropped, in the
// same order.
func (s *shares) check(list []*logEntry) error {
	recomputed := make(map[*share]*share, len(s.byName))
	for _, entry := range list {
		if entry.dropped != 0 {
			continue
		}
		own := recomputed[entry.share]
		if own == nil {
			own = &share{accessToken: entry.share.accessToken, oldest: entry, heapIndex: entry.share.heapIndex}
			recomputed[entry.share] = own
		}
		if entry.olderInShare != own.newest || (own.newest != nil && own.newest.newerInShare != entry) {
			return fmt.Errorf("the past leases of access token %q are not linked", own.accessToken)
		}
		own.newest = entry
		own.size[byLeases]++
		own.size[byText] += entry.textBytes()
	}

	for indexed, own := range recomputed {
		if s.byName[own.accessToken] != indexed || *indexed != *own || own.newest.newerInShare != nil {
			return fmt.Errorf("the past leases of access token %q do not match its share", own.accessToken)
		}
	}
	for by := range numMeasures {
		if err := s.checkHeap(by); err != nil {
			return err
		}
	}
	if len(recomputed) != len(s.byName) {
		return fmt.Errorf("%d access tokens with past leases, %d in the index", len(recomputed), len(s.byName))
	}
	return nil
}

func (s *shares) checkHeap(by measure) error {
	all := s.heaps[by].shares
	if len(all) != len(s.byName) {
		return fmt.Errorf("%d shares of the history, %d in a heap", len(s.byName), len(all))
	}
	for i, own := range all {
		parent := all[(i-1)/2] // the top is its own parent
		if s.byName[own.accessToken] != own || own.heapIndex[by] != i || own.exceeds(parent, by) {
			return fmt.Errorf("the share of access token %q is misplaced in a heap", own.accessToken)
		}
	}
	return nil
}
