package locktable

import (
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// past is a lease that has ended. It is immutable, except for its links in the history.
type past struct {
	name, owner string
	token       uint64
	since       Time
	ended       Time
	waited      time.Duration
	cause       *cause // who ended it and why, or nil
	permits     Permits
	slots       uint32
	mode        uint8
	how         uint8 // an EventKind

	lock    *lockHistory // the list that it is in, until it is dropped
	next    *past        // the next newer lease of the same lock
	dropped uint64       // 0 until it is dropped; then the value of history.drops
}

// cause says who ended a lease and why, for a break or a hand-over. Several leases can share one.
type cause struct{ by, reason string }

func (o *cause) textBytes() uint64 {
	if o == nil {
		return 0
	}
	return uint64(len(o.by) + len(o.reason))
}

func (p *past) textBytes() uint64 {
	return uint64(len(p.name)+len(p.owner)+permitText(p.permits.Take)) + p.cause.textBytes()
}

// micros returns the duration of the lease in microseconds, because sums of nanoseconds could
// overflow.
func (p *past) micros() int64 { return p.ended.Sub(p.since).Microseconds() }

// history stores past leases by age and by lock. The list by age is only appended to and trimmed at
// the front, so a snapshot can read it concurrently. A lease that is dropped from the middle gets
// an increasing number, from which a snapshot can tell whether the drop preceded it.
type history struct {
	list   []*past // oldest first; the first element is never a dropped one
	n      int     // leases that have not been dropped
	drops  uint64
	text   uint64
	byLock map[string]*lockHistory
	spare  *lockHistory // an unused value, to save an allocation
	// free holds dropped leases for reuse. readers is the number of open snapshots, during which
	// nothing is added to it.
	free    []*past
	readers int
}

// lockHistory is the history of one lock.
type lockHistory struct {
	oldest, newest *past
	n              int
	micros         int64 // the total duration of its leases
}

// add appends p, and drops the lock's oldest leases beyond most.
func (h *history) add(p *past, most int) {
	if h.byLock == nil {
		h.byLock = make(map[string]*lockHistory)
	}
	l := h.byLock[p.name]
	if l == nil {
		if l, h.spare = h.spare, nil; l == nil {
			l = new(lockHistory)
		}
		*l = lockHistory{oldest: p}
		h.byLock[p.name] = l
	} else {
		l.newest.next = p
	}
	p.lock, l.newest = l, p
	l.n++
	l.micros += p.micros()
	h.list = append(h.list, p)
	h.n++
	h.text += p.textBytes()
	for l.n > most {
		h.drop(l)
	}
	h.trim()
}

// drop drops the oldest lease of l.
func (h *history) drop(l *lockHistory) {
	p := l.oldest
	l.oldest = p.next
	l.n--
	l.micros -= p.micros()
	if l.n == 0 {
		delete(h.byLock, p.name)
		h.spare = l
	}
	h.drops++
	p.dropped = h.drops
	h.n--
	h.text -= p.textBytes()
}

// prune drops leases older than retention, and the oldest ones beyond most leases or text bytes.
func (h *history) prune(now Time, retention time.Duration, most int, text uint64) {
	for h.n > 0 {
		p := h.list[0]
		if h.n <= most && h.text <= text && p.ended.Add(retention) > now {
			return
		}
		h.drop(p.lock) // the oldest lease overall is also the oldest of its lock
		h.trim()
	}
}

// trim removes dropped leases from the front of the list, and compacts the list once most of it has
// been dropped.
func (h *history) trim() {
	for len(h.list) > 0 && h.list[0].dropped != 0 {
		h.recycle(h.list[0])
		h.list = h.list[1:]
	}
	if h.n == 0 {
		h.list, h.byLock, h.free = nil, nil, nil
		return
	}
	if len(h.list) > 2*h.n+1024 {
		list := make([]*past, 0, h.n+h.n/4)
		for _, p := range h.list {
			if p.dropped == 0 {
				list = append(list, p)
			} else {
				h.recycle(p)
			}
		}
		h.list = list
	}
}

// maxFreePast bounds history.free.
const maxFreePast = 4096

// recycle keeps a lease that has left the list for reuse, unless a snapshot may still read it.
func (h *history) recycle(p *past) {
	if h.readers == 0 && len(h.free) < maxFreePast {
		*p = past{}
		h.free = append(h.free, p)
	}
}

// newPast returns an unused value. Once the history is full, it rarely allocates.
func (h *history) newPast() *past {
	last := len(h.free) - 1
	if last < 0 {
		return new(past)
	}
	p := h.free[last]
	h.free[last], h.free = nil, h.free[:last]
	return p
}

// mean returns the mean duration of a lock's past leases in microseconds, and their number.
func (h *history) mean(name string) (micros int64, n int) {
	l := h.byLock[name]
	if l == nil {
		return 0, 0
	}
	return l.micros / int64(l.n), l.n
}

// keepsHistory reports whether past leases are recorded. A version 1 server does not record them,
// and must derive the same state from the same log.
func (t *Table) keepsHistory() bool { return t.level >= 2 }

// leaseStart is when a reentrant lease was first granted, and how long it had waited.
type leaseStart struct {
	since  Time
	waited time.Duration
}

// before reports whether f takes precedence over g, which may be nil.
func (f *leaseStart) before(g *leaseStart) bool {
	return g == nil || f.since < g.since || f.since == g.since && f.waited > g.waited
}

func (f *leaseStart) record() *command.FirstGrant {
	if f == nil {
		return nil
	}
	return &command.FirstGrant{Since: int64(f.since), Waited: int64(f.waited)}
}

// inheritedStart returns the start that c inherited from an already released key of the same
// reentrant lease, or nil. Each claim of a set has its own.
func inheritedStart(c *grant.Claim) *leaseStart {
	f, _ := c.UserData().(*leaseStart)
	return f
}

// An undelivered lease that lasted minUndeliveredInHistory is recorded anyway, because it kept
// other clients waiting.
const minUndeliveredInHistory = time.Second

// remember records the lease c, which has left its lock, in the history. A reentrant lease is
// recorded when its last key ends; earlier keys pass on its start. counts is false for a revoked,
// undelivered grant.
func (t *Table) remember(c *grant.Claim, kind EventKind, counts bool) {
	first := leaseStart{c.Since(), c.Waited()}
	if passed := inheritedStart(c); passed != nil && (!counts || passed.before(&first)) {
		first = *passed
	} else if !counts {
		return
	}
	if other := otherHold(c); other != nil {
		if first.before(inheritedStart(other)) {
			t.grants.SetUserData(other, &leaseStart{first.since, first.waited})
		}
		return
	}
	l := c.Lock()
	p := t.past.newPast()
	*p = past{
		name: l.Name(), owner: ownerName(c), token: c.Token(), since: first.since, ended: t.Now(), waited: first.waited, cause: t.cause,
		permits: permitsOf(c), slots: l.Slots(), mode: uint8(c.Mode()), how: uint8(kind),
	}
	t.past.add(p, MaxHistoryPerLock(t.settings))
	t.prunePastLeases()
}

// otherHold returns another key of the reentrant lease c, or nil. c has already left its lock. It
// walks the holders or the session's claims, whichever is shorter.
func otherHold(c *grant.Claim) *grant.Claim {
	s, l := c.Session(), c.Lock()
	if s == nil || l.Slots() > 0 {
		return nil
	}
	if l.Holders().Len() < s.Len() {
		for o := l.Holders().First(); o != nil; o = o.Next() {
			if o.Session() == s {
				return o
			}
		}
		return nil
	}
	for o := s.First(); o != nil; o = o.NextInSession() {
		if o != c && o.Lock() == l && !o.Waiting() {
			return o
		}
	}
	return nil
}

// pruneHistory drops past leases and wall-clock readings that exceed their limits.
func (t *Table) pruneHistory() {
	if t.keepsHistory() {
		t.prunePastLeases()
		t.calendar.prune(t.Now(), HistoryRetention(t.settings))
	}
}

func (t *Table) prunePastLeases() {
	t.past.prune(t.Now(), HistoryRetention(t.settings), MaxHistory(t.settings), historyTextLimit(t.settings))
}
