package locktable

import (
	"cmp"
	"slices"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// This file models pools: sets that need only some of their locks.

// mWorst returns the maximum of f over c's locks. For a pool, it considers only the best locks, as
// many as c needs.
func mWorst[T cmp.Ordered](c *mClaim, f func(*mClaim) T) T {
	var all []T
	for _, x := range c.all() {
		all = append(all, f(x))
	}
	slices.Sort(all)
	if c.needed > 0 {
		return all[c.needed-1]
	}
	return all[len(all)-1]
}

// freeOf returns the locks that a can get immediately, sorted by name, or nil.
func (m *model) freeOf(a *command.Acquire) []*command.SetMember {
	needed := int(a.GetNeeded())
	if needed == 0 {
		needed = len(a.GetSet())
	}
	var free []*command.SetMember
	for _, x := range a.GetSet() {
		if m.grantableNow(x.GetName(), x) {
			free = append(free, x)
		}
	}
	if len(free) < needed {
		return nil
	}
	return mSorted(free[:needed])
}

// isValidPoolGrant reports whether c is a valid grant of the pool request a.
func (m *model) isValidPoolGrant(c *mClaim, a *command.Acquire) bool {
	if len(c.all()) != int(a.GetNeeded()) || a.GetNeeded() == 1 && c.group != nil {
		return false
	}
	for _, x := range c.all() {
		if !slices.ContainsFunc(a.GetSet(), func(s *command.SetMember) bool {
			return s.GetName() == x.lock && s.GetMode() == x.mode && s.GetTree() == x.tree && m.sameSlots(x, s.GetSlots()) && mTake(s.GetTake()) == x.take
		}) {
			return false
		}
	}
	return true
}

// soonest returns the pool's lock with the shortest expected wait.
func (m *model) soonest(a *command.Acquire) string {
	set := mSorted(a.GetSet())
	slices.SortStableFunc(set, func(x, y *command.SetMember) int {
		return cmp.Compare(m.expectedForNewcomer(x.GetName(), mTake(x.GetTake())), m.expectedForNewcomer(y.GetName(), mTake(y.GetTake())))
	})
	for _, x := range set {
		if !m.grantableNow(x.GetName(), x) {
			return x.GetName()
		}
	}
	return set[0].GetName()
}

// settle removes c from the queues of the locks that it does not get, and returns its remaining
// claim.
func (m *model) settle(c *mClaim) *mClaim {
	var got []*mClaim
	for _, x := range c.group {
		if len(got) < c.needed && m.canHaveOne(x) {
			got = append(got, x)
		}
	}
	for _, x := range c.group {
		if !slices.Contains(got, x) {
			m.event(EventWithdrawn, x)
			m.claims = slices.DeleteFunc(m.claims, func(y *mClaim) bool { return y == x })
		}
	}
	for _, x := range got {
		if x.needed, x.group = 0, got; len(got) == 1 {
			x.group = nil
		}
	}
	if c.session != "" && slices.ContainsFunc(m.claimsOf(c.session), func(y *mClaim) bool { return !y.held && y.key != c.key }) {
		m.loose[c.session] = true
	}
	return got[0]
}
