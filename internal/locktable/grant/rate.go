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
func (l *Lock) Rate() (per time.Duration, buckets []Use, seq uint64) {
	if window := l.rate(); window != nil {
		return window.per, window.uses, window.seq
	}
	return 0, nil, 0
}

func (l *Lock) rate() *rate {
	if l.extra == nil {
		return nil
	}
	return l.extra.rate
}

// Rates calls visit for each rate limit in name order, starting at from, until visit returns false.
func (t *Table) Rates(from string, visit func(name string, lock *Lock) bool) {
	t.rates.Ascend(from, visit)
}

// setPer sets the window of lock; 0 removes it. Permits that are in use move to the new window.
func (t *Table) setPer(lock *Lock, per time.Duration) {
	switch window := lock.rate(); {
	case window == nil && per > 0:
		t.newRate(lock, per, t.NextSeq())
	case window != nil && per == 0:
		t.expireUses(window, Never)
		lock.extra.rate = nil
		t.rates.Delete(lock.name)
	case window != nil && per != window.per:
		window.per = per
		t.expireUses(window, t.now.Add(-per))
	}
}

func (t *Table) newRate(lock *Lock, per time.Duration, seq uint64) {
	lock.ensureExtra().rate = &rate{lock: lock, per: per, seq: seq}
	t.rates.Set(lock.name, lock)
}

// adjust adds delta permits to the bucket from.
func (t *Table) adjust(window *rate, from Time, delta int64) {
	i, known := window.find(from)
	if !known {
		window.uses = slices.Insert(window.uses, i, Use{From: from})
		t.uses++
	}

	window.lock.extra.permits.taken += uint64(delta)
	window.uses[i].Count += uint64(delta)
	if window.uses[i].Count == 0 {
		t.dropBuckets(window, i, i+1)
	}
	t.rearm(window)
}

func (r *rate) find(from Time) (int, bool) {
	return slices.BinarySearchFunc(r.uses, from, func(bucket Use, from Time) int {
		return cmp.Compare(bucket.From, from)
	})
}

// expireUses returns the permits of all buckets up to last.
func (t *Table) expireUses(window *rate, last Time) {
	expired := 0
	for ; expired < len(window.uses) && window.uses[expired].From <= last; expired++ {
		window.lock.extra.permits.taken -= window.uses[expired].Count
	}
	t.dropBuckets(window, 0, expired)
	t.rearm(window)
}

// dropBuckets deletes window.uses[i:j], and frees the memory of a window that has become mostly
// empty.
func (t *Table) dropBuckets(window *rate, i, j int) {
	t.uses -= j - i
	window.uses = slices.Delete(window.uses, i, j)
	if len(window.uses) <= cap(window.uses)/4 {
		window.uses = append([]Use(nil), window.uses...)
	}
}

func (t *Table) rearm(window *rate) {
	t.timers.disarm(window)
	if len(window.uses) > 0 {
		t.timers.arm(window, t.now)
	}
}

// Used replaces the permits that the lease took from a rate limit with the actual count. The
// caller must end hold next, which serves the queue.
func (t *Table) Used(hold *Claim, count uint32) {
	if !hold.Waiting() {
		t.correct(hold.lock, hold.From(), int64(count)-int64(hold.Take()))
	}
}

// CorrectUsage adds delta permits to a bucket of lock, for a lease that has already ended. It
// reports whether the bucket is still in the window. The caller must call ServePending.
func (t *Table) CorrectUsage(lock *Lock, from Time, delta int64) bool {
	t.markPending(lock)
	return t.correct(lock, from, delta)
}

func (t *Table) correct(lock *Lock, from Time, delta int64) bool {
	window := lock.rate()
	if window == nil {
		return false
	}

	i, known := window.find(from)
	if known {
		t.observer.Changing(lock)
		t.adjust(window, from, max(delta, -int64(window.uses[i].Count)))
	}
	return known
}

// Reset empties the window of lock, if it has one, and with alsoDelay ends its lock delay. Current
// leases can no longer correct their usage. The caller must call ServePending.
func (t *Table) Reset(lock *Lock, alsoDelay bool) {
	t.observer.Changing(lock)
	if window := lock.rate(); window != nil {
		t.expireUses(window, Never)
		window.seq = t.NextSeq()
		for hold := lock.holders.head; hold != nil; hold = hold.next {
			hold.setTake(hold.Take(), "", noBucket)
		}
	}

	if active := lock.activeDelay(); active != nil && alsoDelay {
		t.endDelay(active)
	}
	t.markPending(lock)
}
