package locktable

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/legacy"
)

// Subtree locks in the model. Each rule is a predicate on two claims, and the model applies it to
// all pairs.

// mCovers reports whether a tree with this name covers the lock name.
func mCovers(tree, name string) bool { return tree != name && strings.HasPrefix(name, tree) }

// covers reports whether c is on a tree that covers the lock of other.
func (c *mClaim) covers(other *mClaim) bool { return c.tree && mCovers(c.lock, other.lock) }

// mConflict reports whether two claims on related locks exclude each other.
func mConflict(a, b *mClaim) bool {
	bothShared := a.mode == Shared && b.mode == Shared
	sameSession := a.session != "" && a.session == b.session
	return !bothShared && !sameSession
}

// holdsBackTrees reports whether the waiter makes later requests for the trees above it wait.
func (m *model) holdsBackTrees(waiter *mClaim) bool {
	return m.level < legacy.VersionInheritedHeadStarts || !(waiter.paused || m.paused(waiter.lock))
}

// blocksThroughTree reports whether blocker, which may stand for a lock delay, keeps claim from
// being granted.
func (m *model) blocksThroughTree(blocker, claim *mClaim) bool {
	switch {
	case !blocker.covers(claim) && !claim.covers(blocker):
		return false
	case blocker.isDelay():
		return true
	case !mConflict(blocker, claim):
		return false
	case blocker.paused, claim.paused && blocker.wasWaiting && !blocker.rank.before(claim.rank):
		// Only in deadlock detection, which cannot know when the lock will be resumed. It assumes
		// that a paused waiter and the trees that may pass it do not get in each other's way.
		return false
	case blocker.held:
		return true
	}
	return blocker.rank.before(claim.rank) && (blocker.covers(claim) || m.holdsBackTrees(blocker))
}

// blockers returns the claims and lock delays on related locks that block claim, in the order in
// which the table looks for them.
func (m *model) blockers(claim *mClaim) []*mClaim {
	var above, below []*mClaim
	for _, blocker := range slices.Concat(m.delays(), m.claims) {
		switch {
		case !m.blocksThroughTree(blocker, claim):
		case blocker.covers(claim):
			above = append(above, blocker)
		default:
			below = append(below, blocker)
		}
	}

	slices.SortFunc(above, mByLock)
	isNew := claim.key == "" && !m.isTree(claim.lock)
	if isNew && m.level >= legacy.VersionLateTreeIndex {
		slices.SortFunc(below, mByLock) // a new tree has no index yet
	} else {
		slices.SortFunc(below, mByIndex)
	}
	return append(above, below...)
}

// delays returns the lock delays, as claims without a key.
func (m *model) delays() (all []*mClaim) {
	for _, block := range m.blocks {
		all = append(all, &mClaim{lock: block.lock, tree: block.tree, deadline: block.until})
	}
	return all
}

func (c *mClaim) isDelay() bool { return c.key == "" }

// mState orders the things that can block a request.
type mState int

const (
	mDelay mState = iota
	mLease
	mWaiter
)

func (c *mClaim) state() mState {
	switch {
	case c.isDelay():
		return mDelay
	case c.held:
		return mLease
	}
	return mWaiter
}

// mByLock orders by lock name, and within a lock: its delay, its holders, its queue.
func mByLock(a, b *mClaim) int {
	return cmp.Or(
		cmp.Compare(a.lock, b.lock),
		cmp.Compare(a.state(), b.state()),
		cmp.Compare(a.grantOrder, b.grantOrder),
		cmp.Compare(a.queueOrder, b.queueOrder),
	)
}

// mByIndex orders delays before leases before waiters, and exclusive claims before shared ones.
func mByIndex(a, b *mClaim) int {
	order := cmp.Or(cmp.Compare(a.state(), b.state()), cmp.Compare(a.mode, b.mode))
	if a.state() == mWaiter {
		return cmp.Or(order, mByRank(a, b))
	}
	return cmp.Or(order, mByLock(a, b))
}

func mByRank(a, b *mClaim) int {
	return cmp.Or(
		cmp.Compare(a.rank.time, b.rank.time),
		cmp.Compare(a.rank.seq, b.rank.seq),
		cmp.Compare(a.seq, b.seq),
		cmp.Compare(a.lock, b.lock),
	)
}

// inheritedHeadStart returns the head start that puts cmd before every waiter that one of its
// session's leases entitles it to pass.
func (m *model) inheritedHeadStart(cmd *command.Acquire) (headStart time.Duration) {
	for _, tree := range m.trees() {
		wanted := mWantedBelow(tree, cmd)
		if wanted == nil {
			continue
		}

		for _, lease := range m.claimsOf(cmd.GetSession()) {
			for _, waiter := range m.claims {
				if !waiter.held && waiter.rank != mUnranked && m.entitles(lease, waiter, tree, wanted) {
					headStart = max(headStart, m.now.Sub(waiter.rank.time)+1)
				}
			}
		}
	}
	return headStart
}

// entitles reports whether a lease lets its session pass the waiter, with a request for the locks
// wanted below tree.
func (m *model) entitles(lease, waiter *mClaim, tree string, wanted []string) bool {
	switch {
	case !mConflict(lease, waiter):
		return false
	case lease.lock != tree: // an item, for which a later request for the tree waits
		return mCovers(tree, lease.lock) && waiter.lock == tree && lease.seq < waiter.seq
	case lease.covers(waiter):
		return m.holdsBackTrees(waiter) || slices.Contains(wanted, waiter.lock)
	}
	return waiter.lock == tree || waiter.covers(lease)
}

// mWantedBelow returns the locks of cmd that tree covers. It returns none if cmd also wants a tree
// elsewhere.
func mWantedBelow(tree string, cmd *command.Acquire) (names []string) {
	members := cmd.GetSet()
	if members == nil {
		members = []*command.SetMember{{Name: cmd.GetName(), Tree: cmd.GetTree()}}
	}

	for _, member := range members {
		if mCovers(tree, member.GetName()) {
			names = append(names, member.GetName())
		} else if member.GetTree() {
			return nil
		}
	}
	return names
}

// mayPassInVersion5 reports whether version 5 grants the newcomer a single lock ahead of all
// waiters.
func (m *model) mayPassInVersion5(cmd *command.Acquire) bool {
	claim := m.asNewcomer(cmd.GetName(), cmd)
	notWaiter := func(b *mClaim) bool { return b.state() != mWaiter }
	free := m.eligible(claim.lock, claim.mode, cmd.GetSlots(), cmd.GetTake()) &&
		!slices.ContainsFunc(m.blockers(claim), notWaiter)
	if claim.session == "" || m.waitsForLock(claim.session) || !free {
		return false
	}

	for _, lease := range m.claimsOf(claim.session) {
		if lease.covers(claim) && (lease.mode == Exclusive || claim.mode == Shared) {
			return true
		}
		for _, waiter := range m.claims {
			if !waiter.held && m.position(waiter) == 1 && waiter.covers(claim) &&
				waiter.covers(lease) && mConflict(lease, waiter) {
				return true
			}
		}
	}
	return false
}

// trees returns the names of all subtree locks, sorted.
func (m *model) trees() (names []string) {
	for _, claim := range slices.Concat(m.delays(), m.claims) {
		if claim.tree {
			names = append(names, claim.lock)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func (m *model) isTree(lock string) bool { return slices.Contains(m.trees(), lock) }

// mRelated reports whether lock is one of trees, or below one.
func mRelated(trees []string, lock string) bool {
	return slices.ContainsFunc(trees, func(tree string) bool { return strings.HasPrefix(lock, tree) })
}

// blockedBy describes the first blocker of the first of claims that has one, or returns nil.
func (m *model) blockedBy(claims ...*mClaim) *Blocker {
	for _, claim := range claims {
		if blockers := m.blockers(claim); len(blockers) > 0 {
			blocker := blockers[0]
			info := &Blocker{
				Name:   blocker.lock,
				Owner:  m.effectiveOwner(blocker),
				Token:  blocker.token,
				Queued: blocker.state() == mWaiter,
			}
			if !info.Queued {
				_, info.Deadline = m.ttlAndDeadline(blocker)
			}
			return info
		}
	}
	return nil
}

// asNewcomer returns the claim that m.newcomer would have on a lock.
func (m *model) asNewcomer(lock string, spec mLockSpec) *mClaim {
	claim := m.newcomer
	claim.lock = lock
	claim.mode = spec.GetMode()
	claim.tree = spec.GetTree()
	if m.known(lock) {
		claim.tree = m.isTree(lock)
	}
	return &claim
}

// blockerOfName is Table.BlockedBy.
func (m *model) blockerOfName(lock string) *Blocker {
	return m.blockedBy(&mClaim{lock: lock, tree: m.isTree(lock), rank: mRank{m.now, m.seq + 1}})
}

// firstUnblocked returns the waiter of lowest rank that can be granted, or nil.
func (m *model) firstUnblocked() (first *mClaim) {
	for _, claim := range m.claims {
		if !claim.held &&
			!m.onTask(claim) &&
			m.leadsEnoughQueues(claim) &&
			(first == nil || mByRank(claim, first) < 0) {
			first = claim
		}
	}
	return first
}

// leadsEnoughQueues is like canHave, but the waiter of an expired session still counts as a head.
func (m *model) leadsEnoughQueues(claim *mClaim) bool {
	available := 0
	for _, member := range claim.all() {
		if m.position(member) == 1 && m.canHaveOne(member) {
			available++
		}
	}
	return available >= cmp.Or(claim.needed, len(claim.all()))
}

func mValidTree(name string, spec mLockSpec) bool {
	if !spec.GetTree() {
		return true
	}
	return strings.HasSuffix(name, "/") && strings.Count(name, "/") <= 32 &&
		spec.GetSlots() == 0 && spec.GetTake() < 2
}

// checkTrees checks that no two leases on related locks conflict.
func (m *model) checkTrees() error {
	for _, above := range m.claims {
		for _, below := range m.claims {
			if above.held && below.held && above.covers(below) && mConflict(above, below) {
				return fmt.Errorf("the tree %q and %q below it have conflicting leases",
					above.lock, below.lock)
			}
		}
	}
	return nil
}
