package grant

import (
	"cmp"
	"slices"
	"time"
)

// rateWindow is the sliding window of a rate limit. Its permits return when they leave the window,
// regardless of their leases.
type rateWindow struct {
	lock    *Lock
	per     time.Duration
	buckets []Bucket // the buckets that have permits, oldest first
	seq     uint64
	timer   HeapIndex
}

// Bucket is a part of a window: Count permits that are in use for one window from Time.
type Bucket struct {
	Time  Time
	Count uint64
}

const (
	// bucketsPerWindow keeps the size of a window independent of the number of permits.
	bucketsPerWindow = 1000
	// bucketBytes is the size of a bucket in a snapshot.
	bucketBytes = 16
	// noBucket is Claim.BucketTime after a reset.
	noBucket Time = -1
)

// Due implements Timer. It is when the oldest bucket leaves the window.
func (r *rateWindow) Due() Time { return r.buckets[0].Time.Add(r.per) }

// TieBreak implements Timer.
func (r *rateWindow) TieBreak() uint64  { return r.seq }
func (r *rateWindow) heapIndex() *int32 { return r.timer.heapIndex() }

// Per returns the window of a rate limit, or 0 if l is not one.
func (l *Lock) Per() time.Duration {
	per, _, _ := l.Rate()
	return per
}

// Rate returns the window of l, its buckets and its sequence number, which changes on a reset.
func (l *Lock) Rate() (per time.Duration, buckets []Bucket, seq uint64) {
	if window := l.window(); window != nil {
		return window.per, window.buckets, window.seq
	}
	return 0, nil, 0
}

func (l *Lock) window() *rateWindow {
	if l.extra == nil {
		return nil
	}
	return l.extra.window
}

// Rates calls visit for each rate limit in name order, starting at from, until visit returns false.
func (t *Table) Rates(from string, visit func(name string, lock *Lock) bool) {
	t.rates.Ascend(from, visit)
}

// setWindow sets the window of the lock; 0 removes it. Permits that are in use move to the new
// window.
func (t *Table) setWindow(lock *Lock, per time.Duration) {
	switch window := lock.window(); {
	case window == nil && per > 0:
		t.addWindow(lock, per, t.NextSeq())
	case window != nil && per == 0:
		t.expireBuckets(window, Never)
		lock.extra.window = nil
		t.rates.Delete(lock.name)
	case window != nil && per != window.per:
		window.per = per
		t.expireBuckets(window, t.now.Add(-per))
	}
}

func (t *Table) addWindow(lock *Lock, per time.Duration, seq uint64) {
	lock.ensureExtra().window = &rateWindow{lock: lock, per: per, seq: seq}
	t.rates.Set(lock.name, lock)
}

// addToBucket adds delta permits to the bucket with the given time.
func (t *Table) addToBucket(window *rateWindow, from Time, delta int64) {
	i, known := window.find(from)
	if !known {
		window.buckets = slices.Insert(window.buckets, i, Bucket{Time: from})
		t.buckets++
	}

	window.lock.extra.permits.taken += uint64(delta)
	window.buckets[i].Count += uint64(delta)
	if window.buckets[i].Count == 0 {
		t.dropBuckets(window, i, i+1)
	}
	t.rearm(window)
}

func (r *rateWindow) find(from Time) (int, bool) {
	return slices.BinarySearchFunc(r.buckets, from, func(bucket Bucket, from Time) int {
		return cmp.Compare(bucket.Time, from)
	})
}

// expireBuckets returns the permits of all buckets up to last.
func (t *Table) expireBuckets(window *rateWindow, last Time) {
	expired := 0
	for ; expired < len(window.buckets) && window.buckets[expired].Time <= last; expired++ {
		window.lock.extra.permits.taken -= window.buckets[expired].Count
	}
	t.dropBuckets(window, 0, expired)
	t.rearm(window)
}

// dropBuckets deletes window.buckets[i:j], and frees the memory of a window that has become mostly
// empty.
func (t *Table) dropBuckets(window *rateWindow, i, j int) {
	t.buckets -= j - i
	window.buckets = slices.Delete(window.buckets, i, j)
	if len(window.buckets) <= cap(window.buckets)/4 {
		window.buckets = append([]Bucket(nil), window.buckets...)
	}
}

func (t *Table) rearm(window *rateWindow) {
	t.timers.disarm(window)
	if len(window.buckets) > 0 {
		t.timers.arm(window, t.now)
	}
}

// ReportUsage replaces the permits that the lease took from a rate limit with the actual count. The
// caller must end hold next, which serves the queue.
func (t *Table) ReportUsage(hold *Claim, count uint32) {
	if !hold.Waiting() {
		t.correctBucket(hold.lock, hold.BucketTime(), int64(count)-int64(hold.Take()))
	}
}

// CorrectUsage adds delta permits to a bucket of the lock, for a lease that has already ended. It
// reports whether the bucket is still in the window. The caller must call ServePending.
func (t *Table) CorrectUsage(lock *Lock, from Time, delta int64) bool {
	t.markPending(lock)
	return t.correctBucket(lock, from, delta)
}

func (t *Table) correctBucket(lock *Lock, from Time, delta int64) bool {
	window := lock.window()
	if window == nil {
		return false
	}

	i, known := window.find(from)
	if known {
		t.observer.Changing(lock)
		t.addToBucket(window, from, max(delta, -int64(window.buckets[i].Count)))
	}
	return known
}

// Reset empties the window of the lock, if it has one, and with alsoDelay ends its lock delay.
// Current leases can no longer correct their usage. The caller must call ServePending.
func (t *Table) Reset(lock *Lock, alsoDelay bool) {
	t.observer.Changing(lock)
	if window := lock.window(); window != nil {
		t.expireBuckets(window, Never)
		window.seq = t.NextSeq()
		for hold := lock.holders.head; hold != nil; hold = hold.next {
			hold.setPermits(hold.Take(), "", noBucket)
		}
	}

	if active := lock.activeDelay(); active != nil && alsoDelay {
		t.endDelay(active)
	}
	t.markPending(lock)
}
