package locktable

import (
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/history"
)

// keepsHistory reports whether past leases are recorded. A version 1 server does not record them,
// and must derive the same state from the same log.
func (t *Table) keepsHistory() bool { return t.level >= command.VersionHistory }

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
	t.past.Add(history.Lease{
		Name: l.Name(), Owner: ownerName(c), Token: c.Token(), Since: first.since, Ended: t.Now(), Waited: first.waited, Cause: t.cause,
		Permits: permitsOf(c), Slots: l.Slots(), Mode: c.Mode(), How: uint8(kind),
	}, MaxHistoryPerLock(t.settings))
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
		t.calendar.Prune(t.Now(), HistoryRetention(t.settings))
	}
}

func (t *Table) prunePastLeases() {
	t.past.Prune(t.Now(), HistoryRetention(t.settings), MaxHistory(t.settings), historyTextLimit(t.settings))
}
