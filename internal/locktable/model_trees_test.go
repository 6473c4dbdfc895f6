package locktable

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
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

// holdsBackTrees reports whether the waiter w makes later requests for the trees above it wait.
func (m *model) holdsBackTrees(w *mClaim) bool {
	return m.level < 6 || !(w.paused || m.paused(w.lock))
}

// blocksThroughTree reports whether b, which may stand for a lock delay, keeps c from being
// granted.
func (m *model) blocksThroughTree(b, c *mClaim) bool {
	switch {
	case !b.covers(c) && !c.covers(b):
		return false
	case b.isDelay():
		return true
	case !mConflict(b, c):
		return false
	case b.paused, c.paused && b.wasWaiting && !b.rank.before(c.rank):
		// Only in deadlock detection, which cannot know when the lock will be resumed. It assumes
		// that a paused waiter and the trees that may pass it do not get in each other's way.
		return false
	case b.held:
		return true
	}
	return b.rank.before(c.rank) && (b.covers(c) || m.holdsBackTrees(b))
}

// blockers returns the claims and lock delays on related locks that block c, in the order in which
// the table looks for them.
func (m *model) blockers(c *mClaim) []*mClaim {
	var above, below []*mClaim
	for _, b := range slices.Concat(m.delays(), m.claims) {
		switch {
		case !m.blocksThroughTree(b, c):
		case b.covers(c):
			above = append(above, b)
		default:
			below = append(below, b)
		}
	}
	slices.SortFunc(above, mByLock)
	if isNew := c.key == "" && !m.isTree(c.lock); isNew && m.level >= 6 {
		slices.SortFunc(below, mByLock) // a new tree has no index yet
	} else {
		slices.SortFunc(below, mByIndex)
	}
	return append(above, below...)
}

// delays returns the lock delays, as claims without a key.
func (m *model) delays() (all []*mClaim) {
	for _, b := range m.blocks {
		all = append(all, &mClaim{lock: b.lock, tree: b.tree, deadline: b.until})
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
	return cmp.Or(cmp.Compare(a.lock, b.lock), cmp.Compare(a.state(), b.state()), cmp.Compare(a.nth, b.nth), cmp.Compare(a.pos, b.pos))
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
	return cmp.Or(cmp.Compare(a.rank.time, b.rank.time), cmp.Compare(a.rank.seq, b.rank.seq), cmp.Compare(a.seq, b.seq), cmp.Compare(a.lock, b.lock))
}

// inheritedHeadStart returns the head start that puts a before every waiter that one of its
// session's leases entitles it to pass.
func (m *model) inheritedHeadStart(a *command.Acquire) (headStart time.Duration) {
	for _, tree := range m.trees() {
		wanted := mWantedBelow(tree, a)
		if wanted == nil {
			continue
		}
		for _, lease := range m.claimsOf(a.GetSession()) {
			for _, w := range m.claims {
				if !w.held && w.rank != mUnranked && m.entitles(lease, w, tree, wanted) {
					headStart = max(headStart, m.now.Sub(w.rank.time)+1)
				}
			}
		}
	}
	return headStart
}

// entitles reports whether a lease lets its session pass the waiter w, with a request for the locks
// wanted below tree.
func (m *model) entitles(lease, w *mClaim, tree string, wanted []string) bool {
	switch {
	case !mConflict(lease, w):
		return false
	case lease.lock != tree: // an item, for which a later request for the tree waits
		return mCovers(tree, lease.lock) && w.lock == tree && lease.seq < w.seq
	case lease.covers(w):
		return m.holdsBackTrees(w) || slices.Contains(wanted, w.lock)
	}
	return w.lock == tree || w.covers(lease)
}

// mWantedBelow returns the locks of a that tree covers. It returns none if a also wants a tree
// elsewhere.
func mWantedBelow(tree string, a *command.Acquire) (names []string) {
	members := a.GetSet()
	if members == nil {
		members = []*command.SetMember{{Name: a.GetName(), Tree: a.GetTree()}}
	}
	for _, x := range members {
		if mCovers(tree, x.GetName()) {
			names = append(names, x.GetName())
		} else if x.GetTree() {
			return nil
		}
	}
	return names
}

// mayPassInVersion5 reports whether level 5 grants the newcomer a single lock ahead of all waiters.
func (m *model) mayPassInVersion5(a *command.Acquire) bool {
	c := m.asNewcomer(a.GetName(), a)
	notWaiter := func(b *mClaim) bool { return b.state() != mWaiter }
	free := m.eligible(c.lock, c.mode, a.GetSlots(), a.GetTake()) && !slices.ContainsFunc(m.blockers(c), notWaiter)
	if c.session == "" || m.waitsForLock(c.session) || !free {
		return false
	}
	for _, lease := range m.claimsOf(c.session) {
		if lease.covers(c) && (lease.mode == Exclusive || c.mode == Shared) {
			return true
		}
		for _, w := range m.claims {
			if !w.held && m.position(w) == 1 && w.covers(c) && w.covers(lease) && mConflict(lease, w) {
				return true
			}
		}
	}
	return false
}

// trees returns the names of all subtree locks, sorted.
func (m *model) trees() (names []string) {
	for _, c := range slices.Concat(m.delays(), m.claims) {
		if c.tree {
			names = append(names, c.lock)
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
	for _, c := range claims {
		if blockers := m.blockers(c); len(blockers) > 0 {
			b := blockers[0]
			d := &Blocker{Name: b.lock, Owner: m.effectiveOwner(b), Token: b.token, Queued: b.state() == mWaiter}
			if !d.Queued {
				_, d.Deadline = m.ttlAndDeadline(b)
			}
			return d
		}
	}
	return nil
}

// asNewcomer returns the claim that m.newcomer would have on a lock.
func (m *model) asNewcomer(lock string, w mLockSpec) *mClaim {
	c := m.newcomer
	c.lock, c.mode, c.tree = lock, w.GetMode(), w.GetTree()
	if m.known(lock) {
		c.tree = m.isTree(lock)
	}
	return &c
}

// blockerOfName is Table.BlockedBy.
func (m *model) blockerOfName(lock string) *Blocker {
	return m.blockedBy(&mClaim{lock: lock, tree: m.isTree(lock), rank: mRank{m.now, m.seq + 1}})
}

// firstUnblocked returns the waiter of lowest rank that can be granted, or nil.
func (m *model) firstUnblocked() (first *mClaim) {
	for _, c := range m.claims {
		if !c.held && !m.onTask(c) && m.leadsEnoughQueues(c) && (first == nil || mByRank(c, first) < 0) {
			first = c
		}
	}
	return first
}

// leadsEnoughQueues is like canHave, but the waiter of an expired session still counts as a head.
func (m *model) leadsEnoughQueues(c *mClaim) bool {
	n := 0
	for _, x := range c.all() {
		if m.position(x) == 1 && m.canHaveOne(x) {
			n++
		}
	}
	return n >= cmp.Or(c.needed, len(c.all()))
}

func mValidTree(name string, w mLockSpec) bool {
	if !w.GetTree() {
		return true
	}
	return strings.HasSuffix(name, "/") && strings.Count(name, "/") <= 32 && w.GetSlots() == 0 && w.GetTake() < 2
}

// checkTrees checks that no two leases on related locks conflict.
func (m *model) checkTrees() error {
	for _, a := range m.claims {
		for _, b := range m.claims {
			if a.held && b.held && a.covers(b) && mConflict(a, b) {
				return fmt.Errorf("the tree %q and %q below it have conflicting leases", a.lock, b.lock)
			}
		}
	}
	return nil
}
