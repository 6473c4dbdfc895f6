package locktable

import (
	"cmp"
	"slices"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// This file builds the descriptions of locks and waiters in outcomes.

// describe describes a lock, which may be free by now, to a rejected client.
func (t *Table) describe(name string) *Holder {
	if l := t.grants.Lock(name); l != nil {
		return t.describeLock(l)
	}
	return &Holder{}
}

// describeLock describes l to a rejected client.
func (t *Table) describeLock(l *grant.Lock) *Holder {
	h := &Holder{Holders: l.Holders().Len(), Waiters: l.Waiters().Len()}
	if l.Fixed() {
		h.Slots, h.Taken, h.Per = l.Slots(), l.Taken(), l.Per()
	}
	if c := l.Holders().First(); c != nil {
		h.Owner, h.Metadata = t.displayOwner(c), c.Metadata()
		h.Mode, h.Token, h.Since = Mode(c.Mode()), c.Token(), c.Since()
		_, h.Deadline = c.Lease()
		return h
	}
	h.Deadline = l.BlockedUntil()
	return h
}

// describeSet describes the first lock that blocks a set of session s, or else its first lock, and
// estimates the wait. For a pool it prefers the lock with the shortest expected wait.
func (t *Table) describeSet(s *grant.Session, ws []grant.LockRequest, enough int) (*Holder, time.Duration) {
	if enough > 0 {
		slices.SortStableFunc(ws, func(a, b grant.LockRequest) int {
			return cmp.Compare(t.expected(a.Name, a.Take), t.expected(b.Name, b.Take))
		})
	}
	for _, w := range ws {
		if w.Lock != nil && (!w.Free() || s != nil && enough == 0 && claimOn(s, w.Lock) != nil) {
			return t.describeLock(w.Lock), t.expected(w.Name, w.Take)
		}
	}
	return t.describe(ws[0].Name), t.expected(ws[0].Name, ws[0].Take)
}

// describeFor describes the lock that a rejected acquire requested, or one lock of its set.
func (t *Table) describeFor(a *command.Acquire) (*Holder, time.Duration) {
	if len(a.GetSet()) > 0 {
		return t.describeSet(t.grants.Session(a.GetSession()), t.lockRequests(a), int(a.GetEnough()))
	}
	return t.describe(a.GetName()), t.expected(a.GetName(), taking(a.GetTake()))
}

// waitingOutcome returns the outcome for the waiter c.
func (t *Table) waitingOutcome(c *grant.Claim, position int) Outcome {
	o := Outcome{Code: Waiting, Task: t.taskFor(c), Position: position, Expected: t.expectedForWaiter(c, position)}
	o.Mode, o.Slots = modeAndSlots(c)
	return o
}

// grantedOutcome returns the outcome for the lease c.
func (t *Table) grantedOutcome(c *grant.Claim) Outcome {
	o := Outcome{Code: Granted, Task: t.taskFor(c), Permits: permitsInOutcome(c), Token: c.Token(), Waited: c.Waited()}
	o.TTL, o.Deadline = c.Lease()
	o.Mode, o.Slots = modeAndSlots(c)
	return o
}

// modeAndSlots returns the mode and size for an outcome. Both are zero for a set.
func modeAndSlots(c *grant.Claim) (Mode, uint32) {
	if c.SetSize() > 0 {
		return 0, 0
	}
	return Mode(c.Mode()), c.Lock().Slots()
}

// CountedPositions is the largest queue position that is reported. It also stands for all later
// positions.
const CountedPositions = 1000

// position returns the queue position of c, from 1 to CountedPositions. For a set, it is the worst
// position among the locks that the set needs.
func (t *Table) position(c *grant.Claim) int {
	if c.SetSize() == 0 {
		return t.place(c)
	}
	return worstNeeded(c, t.place)
}

func (t *Table) place(c *grant.Claim) int { return t.grants.Position(c, CountedPositions) }

// ownerName returns the owner of c, falling back to the owner of its session.
func ownerName(c *grant.Claim) string {
	if c.Session() == nil {
		return c.Owner()
	}
	return effectiveOwner(c.Owner(), c.Session().Attrs().Owner)
}

// displayOwner returns the owner of c for listings and events. Level 1 ignores the session.
func (t *Table) displayOwner(c *grant.Claim) string {
	if t.level < 2 {
		return c.Owner()
	}
	return ownerName(c)
}
