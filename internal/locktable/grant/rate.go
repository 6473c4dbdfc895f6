package grant

import (
	"cmp"
	"slices"
	"time"
)

// rate is what makes a semaphore a rate: its permits come back when their time is over, whatever becomes of the holds.
type rate struct {
	lock  *Lock
	per   time.Duration
	uses  []Use // of permits that have yet to come back, the oldest first
	seq   uint64
	timer HeapIndex
}

// Use is how many permits count from one moment on.
type Use struct {
	From  Time
	Count uint64
}

const (
	// The time of a rate has so many moments at which permits come back. So what is remembered does not grow with their number.
	bucketsPerWindow = 1000
	// useBytes is what a Use takes of a snapshot.
	useBytes = 16
)

// Due is when the next permits come back.
func (r *rate) Due() Time { return r.uses[0].From.Add(r.per) }

// TieBreak is the number of the rate.
func (r *rate) TieBreak() uint64  { return r.seq }
func (r *rate) heapIndex() *int32 { return r.timer.heapIndex() }

// Per returns after how long permits of l come back, whatever becomes of the holds, or 0 if they come back with these.
func (l *Lock) Per() time.Duration {
	per, _, _ := l.Rate()
	return per
}

// Rate returns Per, which permits have yet to come back, and the number of the rate.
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

// setPer makes l a rate, or (0) none. What is taken comes back after the new time.
func (t *Table) setPer(l *Lock, per time.Duration) {
	switch r := l.rate(); {
	case r == nil && per > 0:
		l.ensureExtra().rate = &rate{lock: l, per: per, seq: t.NextSeq()}
	case r != nil && per == 0:
		t.expireUses(r, Never)
		l.extra.rate = nil
	case r != nil && per != r.per:
		r.per = per
		t.expireUses(r, t.now.Add(-per))
		t.adjust(r, 0, 0) // which sets the alarm
	}
}

// count changes how many permits count from that moment on.
func (t *Table) adjust(r *rate, from Time, delta int64) {
	i, known := r.find(from)
	if !known {
		r.uses = slices.Insert(r.uses, i, Use{From: from})
		t.uses++
	}
	r.lock.extra.permits.taken += uint64(delta)
	if r.uses[i].Count += uint64(delta); r.uses[i].Count == 0 {
		r.uses = slices.Delete(r.uses, i, i+1)
		t.uses--
	}
	if t.timers.disarm(r); len(r.uses) > 0 {
		t.timers.arm(r, t.now)
	}
}

func (r *rate) find(from Time) (int, bool) {
	return slices.BinarySearchFunc(r.uses, from, func(u Use, from Time) int { return cmp.Compare(u.From, from) })
}

// expireUses gives back the permits that count from that moment on, or from an earlier one.
func (t *Table) expireUses(r *rate, last Time) {
	for len(r.uses) > 0 && r.uses[0].From <= last {
		t.adjust(r, r.uses[0].From, -int64(r.uses[0].Count))
	}
}

// Used changes how many permits of a rate the hold c counts as having used, unless they have come back already.
func (t *Table) Used(c *Claim, count uint32) {
	if r := c.lock.rate(); r != nil && !c.Waiting() {
		if _, known := r.find(c.From()); known {
			t.observer.Changing(c.lock)
			t.adjust(r, c.From(), int64(count)-int64(c.Take()))
		}
	}
}
