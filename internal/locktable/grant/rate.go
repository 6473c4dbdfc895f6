package grant

import (
	"cmp"
	"slices"
	"time"
)

// rate is the sliding window of a rate limit. Its permits return when they leave the window,
// regardless of their leases.
type rate struct {
	lock  *Lock
	per   time.Duration
	uses  []Use // the buckets that have permits, oldest first
	seq   uint64
	timer HeapIndex
}

// Use is a bucket of a window: Count permits that are in use for one window from From.
type Use struct {
	From  Time
	Count uint64
}

const (
	// bucketsPerWindow keeps the size of a window independent of the number of permits.
	bucketsPerWindow = 1000
	// useBytes is the size of a bucket in a snapshot.
	useBytes = 16
	// noBucket is Claim.From after a reset.
	noBucket Time = -1
)

// Due implements Timer. It is when the oldest bucket leaves the window.
func (r *rate) Due() Time { return r.uses[0].From.Add(r.per) }

// TieBreak implements Timer.
func (r *rate) TieBreak() uint64  { return r.seq }
func (r *rate) heapIndex() *int32 { return r.timer.heapIndex() }

// Per returns the window of a rate limit, or 0 if l is not one.
func (l *Lock) Per() time.Duration {
	per, _, _ := l.Rate()
	return per
}

// Rate returns the window of l, its buckets and its sequence number, which changes on a reset.
func (l *Lock) Rate() (per time.Duration, uses []Use, seq uint64) {
	if r := l.rate(); r != nil {
		return r.per, r.uses, r.seq
	}
	return 0, nil, 0
}

func (l *Lock) rate() *rate {
	if l.extra == nil {
		return nil
	}
	return l.extra.rate
}

// Rates calls f for each rate limit in name order, starting at from, until f returns false.
func (t *Table) Rates(from string, f func(name string, l *Lock) bool) { t.rates.Ascend(from, f) }

// setPer sets the window of l; 0 removes it. Permits that are in use move to the new window.
func (t *Table) setPer(l *Lock, per time.Duration) {
	switch r := l.rate(); {
	case r == nil && per > 0:
		t.newRate(l, per, t.NextSeq())
	case r != nil && per == 0:
		t.expireUses(r, Never)
		l.extra.rate = nil
		t.rates.Delete(l.name)
	case r != nil && per != r.per:
		r.per = per
		t.expireUses(r, t.now.Add(-per))
	}
}

func (t *Table) newRate(l *Lock, per time.Duration, seq uint64) {
	l.ensureExtra().rate = &rate{lock: l, per: per, seq: seq}
	t.rates.Set(l.name, l)
}

// adjust adds delta permits to the bucket from.
func (t *Table) adjust(r *rate, from Time, delta int64) {
	i, known := r.find(from)
	if !known {
		r.uses = slices.Insert(r.uses, i, Use{From: from})
		t.uses++
	}
	r.lock.extra.permits.taken += uint64(delta)
	r.uses[i].Count += uint64(delta)
	if r.uses[i].Count == 0 {
		t.dropBuckets(r, i, i+1)
	}
	t.rearm(r)
}

func (r *rate) find(from Time) (int, bool) {
	return slices.BinarySearchFunc(r.uses, from, func(u Use, from Time) int { return cmp.Compare(u.From, from) })
}

// expireUses returns the permits of all buckets up to last.
func (t *Table) expireUses(r *rate, last Time) {
	n := 0
	for ; n < len(r.uses) && r.uses[n].From <= last; n++ {
		r.lock.extra.permits.taken -= r.uses[n].Count
	}
	t.dropBuckets(r, 0, n)
	t.rearm(r)
}

// dropBuckets deletes r.uses[i:j], and frees the memory of a window that has become mostly empty.
func (t *Table) dropBuckets(r *rate, i, j int) {
	t.uses -= j - i
	r.uses = slices.Delete(r.uses, i, j)
	if len(r.uses) <= cap(r.uses)/4 {
		r.uses = append([]Use(nil), r.uses...)
	}
}

func (t *Table) rearm(r *rate) {
	t.timers.disarm(r)
	if len(r.uses) > 0 {
		t.timers.arm(r, t.now)
	}
}

// Used replaces the permits that the lease c took from a rate limit with the actual count. The
// caller must end c next, which serves the queue.
func (t *Table) Used(c *Claim, count uint32) {
	if !c.Waiting() {
		t.correct(c.lock, c.From(), int64(count)-int64(c.Take()))
	}
}

// CorrectUsage adds delta permits to a bucket of l, for a lease that has already ended. It reports
// whether the bucket is still in the window. The caller must call ServePending.
func (t *Table) CorrectUsage(l *Lock, from Time, delta int64) bool {
	t.markPending(l)
	return t.correct(l, from, delta)
}

func (t *Table) correct(l *Lock, from Time, delta int64) bool {
	r := l.rate()
	if r == nil {
		return false
	}
	i, known := r.find(from)
	if known {
		t.observer.Changing(l)
		t.adjust(r, from, max(delta, -int64(r.uses[i].Count)))
	}
	return known
}

// Reset empties the window of l, if it has one, and with delay also ends its lock delay. Current
// leases can no longer correct their usage. The caller must call ServePending.
func (t *Table) Reset(l *Lock, delay bool) {
	t.observer.Changing(l)
	if r := l.rate(); r != nil {
		t.expireUses(r, Never)
		r.seq = t.NextSeq()
		for c := l.holders.head; c != nil; c = c.next {
			c.setTake(c.Take(), "", noBucket)
		}
	}
	if d := l.activeDelay(); d != nil && delay {
		t.endDelay(d)
	}
	t.markPending(l)
}
