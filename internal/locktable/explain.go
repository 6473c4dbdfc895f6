package locktable

import (
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/deadlock"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// PastHold is a hold that has ended.
type PastHold struct {
	Owner        string
	Mode         Mode
	Slots        uint32
	Permits      Permits
	Token        uint64
	Since, Ended Time
	Waited       time.Duration
	// How it ended: EventReleased, EventExpired, EventBroken or EventHandedOver. By and Reason as in the event.
	How        EventKind
	By, Reason string
	// The calendar times of Since and Ended, in nanoseconds since 1970; 0: not known.
	SinceWall, EndedWall int64
}

// History returns up to limit of the remembered past holds of a lock, newest first. It takes time in proportion to what is
// remembered of the lock.
func (t *Table) History(name string, limit int) []PastHold {
	l := t.past.byLock[name]
	if l == nil || limit <= 0 {
		return nil
	}
	p := l.oldest
	for range max(0, l.n-limit) {
		p = p.next
	}
	out := make([]PastHold, min(l.n, limit))
	for i := len(out) - 1; i >= 0; i-- {
		out[i] = t.pastHold(p)
		p = p.next
	}
	return out
}

func (t *Table) pastHold(p *past) PastHold {
	h := PastHold{
		Owner: p.owner, Mode: Mode(p.mode), Slots: p.slots, Permits: p.permits, Token: p.token, Since: p.since, Ended: p.ended, Waited: p.waited,
		How: EventKind(p.how),
	}
	if p.cause != nil {
		h.By, h.Reason = p.cause.by, p.cause.reason
	}
	h.SinceWall, _ = t.Calendar(p.since)
	h.EndedWall, _ = t.Calendar(p.ended)
	return h
}

// Explanation is the chain of who waits for whom behind a lock: its first holder waits for the first lock of the chain, the client that has
// this lock waits for the next one, and so on.
type Explanation struct {
	Chain
	// The last step leads back to a client that is already in the chain.
	Loop bool
	// There are more steps than the limit.
	More bool
}

// Explain follows the waits that begin with the first holder of a lock, for up to limit steps. If a session waits for several locks, the
// one for which it has waited longest counts.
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
		step, who = blockedBy(blockedMember(w))
		e.Waits = append(e.Waits, step)
	}
	return e
}

// oldestWaiter returns the oldest place that a session has in the queue of a lock, or nil. A private session (nil) that holds waits
// for nothing.
func oldestWaiter(s *grant.Session) *grant.Claim {
	if s == nil {
		return nil
	}
	return s.OldestWaiter()
}

// blockedMember returns the first claim of the set of w that cannot be granted now. If w belongs to no set, it returns w.
func blockedMember(w *grant.Claim) *grant.Claim {
	for m := range w.Members() {
		if l := m.Lock(); w.SetSize() > 0 && (l.Waiters().First() != m || !l.Grantable(m.Mode(), m.Take())) {
			return m
		}
	}
	return w
}

// blockedBy returns the claim that keeps the waiter w from its lock: the first holder or, if w would be compatible with the holders, the
// head of the queue. by is nil if nobody does: then w waits for a delay, or for the permits of a rate.
func blockedBy(w *grant.Claim) (step Wait, by *grant.Claim) {
	l := w.Lock()
	by = l.Holders().First()
	if l.Per() > 0 || l.Compatible(w.Mode(), w.Take()) {
		if by = l.Waiters().First(); by == w {
			return Wait{Owner: ownerName(w), Lock: l.Name()}, nil
		}
	}
	return waitFor(w, by), by
}

// waitFor says that by keeps w from its lock.
func waitFor(w, by *grant.Claim) Wait {
	return Wait{Owner: ownerName(w), Lock: w.Lock().Name(), HeldBy: ownerName(by), Token: by.Token(), Queued: by.Waiting()}
}

// cycle returns the cycle that would be closed if the session of c, a draft, waited for c, or nil.
func cycle(c *grant.Claim) *Chain {
	steps := deadlock.Cycle(c)
	if steps == nil {
		return nil
	}
	chain := new(Chain)
	for _, x := range steps {
		chain.Waits = append(chain.Waits, waitFor(x.Waiter, x.By))
	}
	return chain
}

// cycleOfSet returns the cycle that would be closed if s waited for the set or the pool of a, or nil. own is a claim that s already has on
// one of the locks: then it would wait for itself, unless the pool has enough other locks.
func cycleOfSet(s *grant.Session, ws []grant.LockRequest, own *grant.Claim, a *command.Acquire) *Chain {
	switch {
	case own != nil && a.GetEnough() == 0:
		return &Chain{Waits: []Wait{waitFor(grant.Draft(grant.LockRequest{Lock: own.Lock()}, s, a.GetOwner()), own)}}
	case own != nil || deadlock.Possible(s, nil):
		return cycle(grant.DraftSet(ws, int(a.GetEnough()), s, a.GetOwner()))
	}
	return nil
}
