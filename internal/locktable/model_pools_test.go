package locktable

import (
	"cmp"
	"slices"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// This file models pools: sets that need only some of their locks.

// mWorst returns the maximum of measure over the claim's locks. For a pool, it considers only the
// best locks, as many as claim needs.
func mWorst[T cmp.Ordered](claim *mClaim, measure func(*mClaim) T) T {
	var all []T
	for _, member := range claim.all() {
		all = append(all, measure(member))
	}
	slices.Sort(all)
	if claim.needed > 0 {
		return all[claim.needed-1]
	}
	return all[len(all)-1]
}

// freeOf returns the locks that cmd can get immediately, sorted by name, or nil.
func (m *model) freeOf(cmd *command.Acquire) []*command.SetMember {
	needed := int(cmd.GetNeeded())
	if needed == 0 {
		needed = len(cmd.GetSet())
	}

	var free []*command.SetMember
	for _, member := range cmd.GetSet() {
		if m.grantableNow(member.GetName(), member) {
			free = append(free, member)
		}
	}
	if len(free) < needed {
		return nil
	}
	return mSorted(free[:needed])
}

// isValidPoolGrant reports whether claim is a valid grant of the pool request cmd.
func (m *model) isValidPoolGrant(claim *mClaim, cmd *command.Acquire) bool {
	if len(claim.all()) != int(cmd.GetNeeded()) || cmd.GetNeeded() == 1 && claim.group != nil {
		return false
	}

	for _, member := range claim.all() {
		if !slices.ContainsFunc(cmd.GetSet(), func(wanted *command.SetMember) bool {
			return wanted.GetName() == member.lock &&
				wanted.GetMode() == member.mode &&
				wanted.GetTree() == member.tree &&
				m.sameSlots(member, wanted.GetSlots()) &&
				mTake(wanted.GetTake()) == member.take
		}) {
			return false
		}
	}
	return true
}

// soonest returns the pool's lock with the shortest expected wait.
func (m *model) soonest(cmd *command.Acquire) string {
	expected := func(member *command.SetMember) time.Duration {
		return m.expectedForNewcomer(member.GetName(), mTake(member.GetTake()))
	}
	set := mSorted(cmd.GetSet())
	slices.SortStableFunc(set, func(a, b *command.SetMember) int {
		return cmp.Compare(expected(a), expected(b))
	})

	for _, member := range set {
		if !m.grantableNow(member.GetName(), member) {
			return member.GetName()
		}
	}
	return set[0].GetName()
}

// settle removes claim from the queues of the locks that it does not get, and returns its remaining
// claim.
func (m *model) settle(claim *mClaim) *mClaim {
	var got []*mClaim
	for _, member := range claim.group {
		if len(got) < claim.needed && m.canHaveOne(member) {
			got = append(got, member)
		}
	}

	for _, member := range claim.group {
		if !slices.Contains(got, member) {
			m.event(EventWithdrawn, member)
			m.claims = slices.DeleteFunc(m.claims, func(c *mClaim) bool { return c == member })
		}
	}

	for _, member := range got {
		member.needed = 0
		member.group = got
		if len(got) == 1 {
			member.group = nil
		}
	}

	isOtherWaiter := func(c *mClaim) bool { return !c.held && c.key != claim.key }
	if claim.session != "" && slices.ContainsFunc(m.claimsOf(claim.session), isOtherWaiter) {
		m.loose[claim.session] = true
	}
	return got[0]
}
