package locktable

import (
	"math/bits"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// expectedWait estimates the wait at a position in the queue of l (1 is the head) from the lock's
// history, or returns 0 if there is none. For a rate limit it is computed from the window, assuming
// that every waiter takes take permits.
func (t *Table) expectedWait(l *grant.Lock, place int, take uint32) time.Duration {
	if l.Paused() {
		return 0
	}
	if l.Fixed() && l.Per() > 0 {
		return max(t.rateWait(l, uint64(place)*uint64(take)), l.BlockedUntil().Sub(t.Now()))
	}
	if t.past.n == 0 || l.Manual() {
		return 0
	}
	mean, n := t.past.mean(l.Name())
	if n == 0 {
		return 0
	}
	micros := uint64(0)
	if h := l.Holders().First(); h != nil {
		micros = uint64(max(0, mean-t.Now().Sub(h.Since()).Microseconds()))
	}
	over, more := bits.Mul64(uint64(place-1), uint64(mean))
	if micros += more; over > 0 || micros > uint64(maxDuration/time.Microsecond) {
		micros = uint64(maxDuration / time.Microsecond)
	}
	if l.Fixed() && l.Slots() > 0 {
		micros = divideByConcurrency(micros, l)
	}
	wait := time.Duration(micros) * time.Microsecond
	if until := l.BlockedUntil(); until != 0 {
		wait = max(wait, until.Sub(t.Now()))
	}
	return wait
}

// rateWait returns how long it takes until the rate limit l can have granted need permits.
func (t *Table) rateWait(l *grant.Lock, need uint64) time.Duration {
	rounds := (need - 1) / uint64(l.Slots()) // full windows
	if rounds > uint64(maxDuration/l.Per()) {
		return maxDuration
	}
	wait, taken := time.Duration(0), l.Taken()+need-rounds*uint64(l.Slots())
	per, uses, _ := l.Rate()
	for i := 0; taken > uint64(l.Slots()); i++ {
		taken -= uses[i].Count
		wait = uses[i].From.Add(per).Sub(t.Now())
	}
	return wait + time.Duration(rounds)*per
}

// divideByConcurrency divides the total duration of sequential leases by the number of leases that
// can hold l at once.
func divideByConcurrency(micros uint64, l *grant.Lock) uint64 {
	taken, holders := min(l.Taken(), uint64(l.Slots())), uint64(l.Holders().Len())
	if holders == 0 || taken == holders {
		return micros / uint64(l.Slots())
	}
	high, low := bits.Mul64(micros, taken)
	quotient, _ := bits.Div64(high, low, holders*uint64(l.Slots()))
	return quotient
}

// expectedForWaiter estimates the wait of c at the given position. For a set, it is the longest
// wait among the locks that the set needs.
func (t *Table) expectedForWaiter(c *grant.Claim, position int) time.Duration {
	if c.SetSize() == 0 {
		return t.expectedWait(c.Lock(), position, c.Take())
	}
	return worstNeeded(c, func(m *grant.Claim) time.Duration { return t.expectedWait(m.Lock(), t.place(m), m.Take()) })
}

// Expected estimates the wait of a new request for a lock. It returns false if the lock has no
// history. A known wait can be 0, if the lock is free or has been held for longer than usual.
func (t *Table) Expected(name string) (time.Duration, bool) { return t.expectedForNewcomer(name, 1) }

// expectedForNewcomer is like Expected for a request of take permits.
func (t *Table) expectedForNewcomer(name string, take uint32) (time.Duration, bool) {
	l := t.grants.Lock(name)
	if l != nil && l.Paused() {
		return 0, false
	}
	if l != nil && l.Fixed() && l.Per() > 0 {
		return t.expectedWait(l, l.Waiters().Len()+1, take), true
	}
	if _, n := t.past.mean(name); n == 0 {
		return 0, false
	}
	if l == nil || l.Waiters().Len() == 0 && l.Holders().Len() == 0 && l.BlockedUntil() == 0 {
		return 0, true
	}
	return t.expectedWait(l, l.Waiters().Len()+1, take), true
}

// expected is like expectedForNewcomer, but returns 0 for an unknown wait.
func (t *Table) expected(name string, take uint32) time.Duration {
	d, _ := t.expectedForNewcomer(name, take)
	return d
}
