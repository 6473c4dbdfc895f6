package locktable

import (
	"github.com/doubledutch-lock/doubledutch/internal/locktable/deadlock"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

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
	for blocker := l.Holders().First(); blocker != nil; {
		waiter, session := nextWait(blocker), blocker.Session()
		switch {
		case waiter == nil:
			return e
		case seen[session]:
			e.Loop = true
			return e
		case len(e.Waits) == limit:
			e.More = true
			return e
		}
		if session != nil { // private sessions are all nil, but distinct
			seen[session] = true
		}
		var step Wait
		step, blocker = t.blockedBy(t.blockedMember(waiter))
		e.Waits = append(e.Waits, step)
	}
	return e
}

// nextWait returns the waiter that keeps the client of c from making progress, or nil.
func nextWait(c *grant.Claim) *grant.Claim {
	switch {
	case c.Waiting():
		return c
	case c.Session() == nil: // a private session has no other claim
		return nil
	}
	return c.Session().OldestWaiter()
}

// blockedMember returns the first claim in the set of w that cannot be granted now, or w.
func (t *Table) blockedMember(w *grant.Claim) *grant.Claim {
	if w.SetSize() == 0 {
		return w
	}
	for m := range w.Members() {
		l := m.Lock()
		behindWaiter := l.Waiters().First() != m
		noCapacity := !l.Grantable(m.Mode(), m.Take())
		blockedByTree := t.grants.BlockerOf(m).Lock != nil
		if behindWaiter || noCapacity || blockedByTree {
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
