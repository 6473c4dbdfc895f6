package locktable

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// on reports whether c, or a claim of its set, is on the named lock.
func on(c *grant.Claim, name string) bool {
	for m := range c.Members() {
		if m.Lock().Name() == name {
			return true
		}
	}
	return false
}

// lockNames returns the names of the locks of c.
func lockNames(c *grant.Claim) []string {
	out := make([]string, 0, c.SetSize())
	for m := range c.Members() {
		out = append(out, m.Lock().Name())
	}
	return out
}

// JoinNames joins lock names with newlines, which no name contains.
func JoinNames(names []string) string { return strings.Join(names, "\n") }

// SplitNames is the inverse of JoinNames.
func SplitNames(all string) []string { return strings.Split(all, "\n") }

// nameOverhead is the encoding overhead of a name in a claim's snapshot record.
const nameOverhead = 4

// setTextBytes returns the snapshot bytes that link the claims of a set: the primary lists all
// names, and each other claim names the primary's lock.
func setTextBytes(c *grant.Claim) uint64 {
	n := (c.SetSize() - 1) * (len(c.Primary().Lock().Name()) + nameOverhead)
	for m := range c.Members() {
		n += len(m.Lock().Name()) + nameOverhead
	}
	return uint64(n)
}

// isRetryOfSet reports whether a matches the set of c. For a pool, c may have only some of the
// requested locks.
func (t *Table) isRetryOfSet(a *command.Acquire, c *grant.Claim) bool {
	asked := ByName(a.GetSet())
	want, enough := len(asked), int(a.GetEnough())
	switch {
	case c.Waiting() && c.Enough() != enough:
		return false
	case !c.Waiting() && enough == 1:
		want = 0 // a lease on one lock is not a set
	case !c.Waiting() && enough > 1:
		want = enough
	}
	if c.SetSize() != want {
		return false
	}
	for m := range c.Members() {
		i, named := slices.BinarySearchFunc(asked, m.Lock().Name(), func(x *command.SetMember, name string) int { return strings.Compare(x.GetName(), name) })
		if !named || !t.is(m, asked[i]) {
			return false
		}
	}
	return true
}

// ByName returns the members of a set sorted by name. It does not modify ms.
func ByName(ms []*command.SetMember) []*command.SetMember {
	byName := func(a, b *command.SetMember) int { return strings.Compare(a.GetName(), b.GetName()) }
	if slices.IsSortedFunc(ms, byName) {
		return ms
	}
	out := slices.Clone(ms)
	slices.SortStableFunc(out, byName)
	return out
}

// numLocks returns the number of locks that a names.
func numLocks(a *command.Acquire) int { return max(1, len(a.GetSet())) }

// checkSet validates the locks of a multi-lock acquire.
func checkSet(s *command.Settings, a *command.Acquire) error {
	switch {
	case a.GetName() != "" || a.GetMode() != 0 || a.GetSlots() != 0 || a.GetTake() != 0 || a.GetPer() != 0:
		return errors.New("a multi-lock request takes name, mode, slots, per, take and tree for each lock, not for the whole request")
	case len(a.GetSet()) > MaxSet(s):
		return errors.New("a set names at most " + strconv.Itoa(MaxSet(s)) + " locks")
	case a.GetEnough() > 0 && int(a.GetEnough()) >= len(a.GetSet()):
		return errors.New("a pool names more locks than are wanted")
	}
	last := ""
	for _, m := range ByName(a.GetSet()) {
		if err := CheckName(s, m.GetName()); err != nil {
			return err
		}
		if m.GetName() == last {
			return errors.New("a set names each lock once")
		}
		if err := checkKind(s, m); err != nil {
			return err
		}
		if a.GetEnough() > 0 && m.GetMode() != Exclusive {
			return errors.New("the locks of a pool cannot be acquired in shared mode")
		}
		last = m.GetName()
	}
	return nil
}

func (t *Table) lockRequests(a *command.Acquire) []grant.LockRequest {
	out := make([]grant.LockRequest, 0, len(a.GetSet()))
	for _, m := range ByName(a.GetSet()) {
		out = append(out, t.lockRequest(m))
	}
	return out
}

// enterSet is enter for a set.
func (t *Table) enterSet(r *grant.Request, a *command.Acquire) Outcome {
	ws := t.lockRequests(a)
	if o, refused := t.checkSetFits(ws); refused {
		return o
	}
	own, free := firstOwnClaim(r.Session, ws), t.freeOf(a)
	if own != nil && a.GetEnough() == 0 {
		free = nil
	}
	if free == nil && a.GetWait() == 0 {
		o := Outcome{Code: Held}
		o.Holder, o.Expected = t.describeSet(r.Session, ws, int(a.GetEnough()))
		return o
	}
	if free != nil {
		ws = free
	}
	if code, full := t.checkSetCapacity(ws, a, free != nil); full {
		return Outcome{Code: code}
	}
	switch {
	case free != nil && a.GetEnough() == 1:
		return t.grantedOutcome(t.track(t.grants.Grant(free[0], r)))
	case free != nil:
		return t.grantedOutcome(t.track(t.grants.GrantSet(free, r)))
	}
	if cycle := cycleOfSet(r.Session, ws, own, a); cycle != nil {
		return Outcome{Code: Deadlock, Cycle: cycle}
	}
	return t.queueSet(t.track(t.grants.QueueSet(ws, int(a.GetEnough()), r, t.waitDeadlines(a.GetWait()))))
}

// freeOf returns the locks that a gets at once, in the order of their names: all of its set, or, of a pool, the first that are free as a
// names them. It returns nil if they are not enough.
func (t *Table) freeOf(a *command.Acquire) []grant.LockRequest {
	enough := int(a.GetEnough())
	if enough == 0 {
		enough = len(a.GetSet())
	}
	free := make([]grant.LockRequest, 0, enough)
	for _, m := range a.GetSet() {
		if w := t.lockRequest(m); len(free) < enough && w.Free() {
			free = append(free, w)
		}
	}
	if len(free) < enough {
		return nil
	}
	slices.SortFunc(free, func(a, b grant.LockRequest) int { return strings.Compare(a.Name, b.Name) })
	return free
}

// queueSet tells of the new place c of a set.
func (t *Table) queueSet(c *grant.Claim) Outcome {
	for m := range c.Members() {
		t.emitClaim(m, EventQueued)
	}
	return t.waitingOutcome(c, worstNeeded(c, func(m *grant.Claim) int { return m.Lock().Waiters().Len() })) // all others came before
}

// worstNeeded returns the maximum of f over the locks of c. For a pool that needs n locks, it is
// the nth smallest value.
func worstNeeded[T cmp.Ordered](c *grant.Claim, f func(m *grant.Claim) T) T {
	said := make([]T, 0, c.SetSize())
	for m := range c.Members() {
		said = append(said, f(m))
	}
	slices.Sort(said)
	if n := c.Enough(); n > 0 {
		return said[n-1]
	}
	return said[len(said)-1]
}

// checkSetFits looks for a lock of another kind, and for room for locks that are not known yet.
func (t *Table) checkSetFits(ws []grant.LockRequest) (Outcome, bool) {
	unknown := 0
	for _, w := range ws {
		if o, no := t.checkFit(w); no {
			return o, true
		}
		if w.Lock == nil {
			unknown++
		}
	}
	return Outcome{Code: TooManyLocks}, unknown > 0 && t.grants.NumLocks()+unknown > int(t.settings.GetMaxLocks())
}

// checkSetCapacity reports whether, and in which way, the table is too full for a set that is free, or that has to wait.
func (t *Table) checkSetCapacity(ws []grant.LockRequest, a *command.Acquire, free bool) (Code, bool) {
	text := len(a.GetOwner()) + len(a.GetMetadata())
	if !free || a.GetEnough() != 1 {
		text += (len(ws) - 1) * (len(ws[0].Name) + nameOverhead)
		for _, w := range ws {
			text += len(w.Name) + nameOverhead
		}
	}
	for _, w := range ws {
		text += permitText(w.Take)
		switch {
		case w.Lock == nil:
			text += len(w.Name)
		case free && w.Lock.Holders().Len() >= int(t.settings.GetMaxHoldersPerLock()):
			return TooManyHolders, true
		case !free && w.Lock.Waiters().Len() >= int(t.settings.GetMaxWaitersPerLock()):
			return TooManyWaiters, true
		}
	}
	switch {
	case t.grants.Claims()+len(ws) > int(t.settings.GetMaxClaims()):
		return TooManyKeys, true
	case !t.textFits(text):
		return TooMuchText, true
	case t.exceedsQuota(a.GetOwner(), len(ws), !free):
		return ShareUsed, true
	}
	return 0, false
}

// firstOwnClaim returns the first claim that s has on one of the locks, or nil. s may be nil.
func firstOwnClaim(s *grant.Session, ws []grant.LockRequest) *grant.Claim {
	if s == nil || s.Len() == 0 {
		return nil
	}
	for _, w := range ws {
		if w.Lock == nil {
			continue
		}
		if c := claimOn(s, w.Lock); c != nil {
			return c
		}
	}
	return nil
}

// claimOn returns a lease of s on l, or else its first waiter, or nil.
func claimOn(s *grant.Session, l *grant.Lock) *grant.Claim {
	if c := s.HoldOn(l); c != nil {
		return c
	}
	if cs := s.WaitersOn(l); len(cs) > 0 {
		return cs[0]
	}
	return nil
}
