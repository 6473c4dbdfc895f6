package locktable

import (
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable/deadlock"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// PastHold is a lease that has ended.
type PastHold struct {
	Owner        string
	Mode         Mode
	Slots        uint32
	Permits      Permits
	Token        uint64
	Since, Ended Time
	Waited       time.Duration
	// How is EventReleased, EventExpired, EventBroken or EventHandedOver. By and Reason are as in
	// that event.
	How        EventKind
	By, Reason string
	// Since and Ended in nanoseconds since the Unix epoch; 0 if unknown.
	SinceWall, EndedWall int64
}

// History returns up to limit past leases of a lock, newest first. It takes time linear in the
// lock's history.
func (t *Table) History(name string, limit int) []PastHold {
	var out []PastHold
	for _, p := range t.past.Of(name, limit) {
		h := PastHold{
			Owner: p.Owner, Mode: Mode(p.Mode), Slots: p.Slots, Permits: p.Permits, Token: p.Token, Since: p.Since, Ended: p.Ended,
			Waited: p.Waited, How: EventKind(p.How),
		}
		if p.Cause != nil {
			h.By, h.Reason = p.Cause.By, p.Cause.Reason
		}
		h.SinceWall, _ = t.Calendar(p.Since)
		h.EndedWall, _ = t.Calendar(p.Ended)
		out = append(out, h)
	}
	return out
}

// Explanation is the chain of waits behind a lock: its first holder waits for the chain's first
// lock, whose holder waits for the next, and so on.
type Explanation struct {
	Chain
	// Loop is true if the last step leads back to a client in the chain.
	Loop bool
	// More is true if the chain was truncated.
	More bool
}

// Explain follows the waits from the first holder of a lock, for up to limit steps. Where a session
// waits for several locks, it follows the oldest wait.
func (t *Table) Explain(name string, limit int) Explanation {
	var e Explanation
	l := t.grants.Lock(name)
	if l == nil || l.Holders().First() == nil {
		return e
	}
	seen := map[*grant.Session]bool{}
	for who := l.Holders().First(); who != nil; {
		w := who
		if !who.Waiting() {
			w = oldestWaiter(who.Session())
		}
		switch {
		case w == nil:
			return e
		case who.Session() != nil && seen[who.Session()]:
			e.Loop = true
			return e
		case len(e.Waits) == limit:
			e.More = true
			return e
		}
		if who.Session() != nil {
			seen[who.Session()] = true
		}
		var step Wait
		step, who = t.blockedBy(t.blockedMember(w))
		e.Waits = append(e.Waits, step)
	}
	return e
}

// oldestWaiter returns the oldest waiter of s, or nil. A private session (nil) that holds a lock
// waits for nothing.
func oldestWaiter(s *grant.Session) *grant.Claim {
	if s == nil {
		return nil
	}
	return s.OldestWaiter()
}

// blockedMember returns the first claim in the set of w that cannot be granted now, or w.
func (t *Table) blockedMember(w *grant.Claim) *grant.Claim {
	for m := range w.Members() {
		if l := m.Lock(); w.SetSize() > 0 && (l.Waiters().First() != m || !l.Grantable(m.Mode(), m.Take()) || t.grants.BlockerOf(m).Lock != nil) {
			return m
		}
	}
	return w
}

// blockedBy returns the claim that blocks the waiter w: the first holder or, if w is compatible
// with the holders, the head of the queue. by is nil if w waits only for a lock delay, a paused
// limit or a rate limit.
func (t *Table) blockedBy(w *grant.Claim) (step Wait, by *grant.Claim) {
	l := w.Lock()
	by = l.Holders().First()
	if l.Per() > 0 || l.Compatible(w.Mode(), w.Take()) {
		if by = l.Waiters().First(); by == w {
			by = t.grants.BlockerOf(w).Claim
		}
	}
	if by == nil {
		return Wait{Owner: ownerName(w), Lock: l.Name()}, nil
	}
	return waitFor(w, by), by
}

// waitFor returns the edge from w to the claim that blocks it.
func waitFor(w, by *grant.Claim) Wait {
	edge := Wait{Owner: ownerName(w), Lock: w.Lock().Name(), HeldBy: ownerName(by), Token: by.Token(), Queued: by.Waiting()}
	if by.Lock() != w.Lock() {
		edge.Via = by.Lock().Name()
	}
	return edge
}

// chainOf converts the steps of a cycle, or returns nil if there are none.
func chainOf(steps []deadlock.Step) *Chain {
	if steps == nil {
		return nil
	}
	chain := new(Chain)
	for _, x := range steps {
		chain.Waits = append(chain.Waits, waitFor(x.Waiter, x.By))
	}
	return chain
}
