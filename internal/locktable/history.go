package locktable

import (
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// past is a hold that has ended. It does not change, except for its place in history.
type past struct {
	name, owner string
	token       uint64
	since       Time
	ended       Time
	waited      time.Duration
	cause       *cause // by whom and why, or nil
	permits     Permits
	slots       uint32
	mode        uint8
	how         uint8 // EventKind

	lock    *lockHistory // the list that it is in, as long as it is remembered
	next    *past        // the lock's next younger one
	dropped uint64       // its number among all dropped ones, from 1; 0: it is remembered
}

// cause is who ended a hold, and why: an operator, or a holder that handed it over. Several holds may share it.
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

// micros is how long the hold took. Sums of nanoseconds could overflow.
func (p *past) micros() int64 { return p.ended.Sub(p.since).Microseconds() }

// history remembers holds that have ended, by age and by lock. The list by age only grows at its end and shrinks at its front, so that a
// snapshot can read its part meanwhile. A hold that is dropped from the middle gets a growing number, which shows a snapshot whether that
// happened before it began.
type history struct {
	list   []*past // oldest first; the first is not dropped
	n      int     // those that are not dropped
	drops  uint64
	text   uint64
	byLock map[string]*lockHistory
	spare  *lockHistory // an unused one, for the next lock
}

// lockHistory is what is remembered of one lock.
type lockHistory struct {
	oldest, newest *past
	n              int
	micros         int64 // of all holds
}

// add remembers p, and drops the lock's oldest beyond most.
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

// drop forgets the oldest hold of l.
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

// prune forgets holds that ended before retention, and the oldest ones beyond most holds or so many bytes of text.
func (h *history) prune(now Time, retention time.Duration, most int, text uint64) {
	for h.n > 0 {
		p := h.list[0]
		if h.n <= most && h.text <= text && p.ended.Add(retention) > now {
			return
		}
		h.drop(p.lock) // the oldest of all is the oldest of its lock
		h.trim()
	}
}

// trim removes dropped holds from the front of the list, and all of them when they have become the greater part of it.
func (h *history) trim() {
	for len(h.list) > 0 && h.list[0].dropped != 0 {
		h.list = h.list[1:]
	}
	if h.n == 0 {
		h.list, h.byLock = nil, nil
		return
	}
	if len(h.list) > 2*h.n+1024 {
		list := make([]*past, 0, h.n+h.n/4)
		for _, p := range h.list {
			if p.dropped == 0 {
				list = append(list, p)
			}
		}
		h.list = list
	}
}

// mean returns how long the remembered holds of a lock took in the mean, in microseconds, and how many they are.
func (h *history) mean(name string) (micros int64, n int) {
	l := h.byLock[name]
	if l == nil {
		return 0, 0
	}
	return l.micros / int64(l.n), l.n
}

// keepsHistory reports whether past holds are remembered: a server of version 1 does not, and must get the same state from the
// same log.
func (t *Table) keepsHistory() bool { return t.level >= 2 }

// leaseStart is when a counted hold began, and how long it had waited.
type leaseStart struct {
	since  Time
	waited time.Duration
}

// before reports whether f counts instead of g. If g is nil, it does.
func (f *leaseStart) before(g *leaseStart) bool {
	return g == nil || f.since < g.since || f.since == g.since && f.waited > g.waited
}

func (f *leaseStart) record() *command.FirstGrant {
	if f == nil {
		return nil
	}
	return &command.FirstGrant{Since: int64(f.since), Waited: int64(f.waited)}
}

// inheritedStart returns when the counted hold of c began, if its first key has already ended, or nil. Each claim of a set has its own.
func inheritedStart(c *grant.Claim) *leaseStart {
	f, _ := c.UserData().(*leaseStart)
	return f
}

// minUndeliveredInHistory: an undelivered hold that has lasted this long is remembered, since it has kept others waiting.
const minUndeliveredInHistory = time.Second

// remember records the end of the hold c, which is out of the list of its lock, but not yet forgotten. For a counted hold, only the last
// end counts; the earlier ones pass on when it began. counts is false if the hold was taken back undelivered.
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
	p := &past{
		name: l.Name(), owner: ownerName(c), token: c.Token(), since: first.since, ended: t.Now(), waited: first.waited, cause: t.cause,
		permits: permitsOf(c), slots: l.Slots(), mode: uint8(c.Mode()), how: uint8(kind),
	}
	t.past.add(p, MaxHistoryPerLock(t.settings))
	t.prunePastLeases()
}

// otherHold returns another key of the counted hold of c, or nil. c is no longer in a list of its lock. It walks the shorter of two lists.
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

// pruneHistory forgets the past holds and the readings of the calendar that are too old or too many by now.
func (t *Table) pruneHistory() {
	if t.keepsHistory() {
		t.prunePastLeases()
		t.calendar.prune(t.Now(), HistoryRetention(t.settings))
	}
}

func (t *Table) prunePastLeases() {
	t.past.prune(t.Now(), HistoryRetention(t.settings), MaxHistory(t.settings), historyTextLimit(t.settings))
}
