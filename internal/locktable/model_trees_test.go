package locktable

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// Subtree locks in the model, which compares all pairs of claims.

func mCovers(tree, name string) bool { return tree != name && strings.HasPrefix(name, tree) }

func mConflict(a, b *mClaim) bool {
	return (a.mode == Exclusive || b.mode == Exclusive) && (a.session == "" || a.session != b.session)
}

// trees returns the names of all subtree locks, sorted.
func (m *model) trees() (names []string) {
	for _, c := range m.claims {
		if c.tree {
			names = append(names, c.lock)
		}
	}
	for _, b := range m.blocks {
		if b.tree {
			names = append(names, b.lock)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func (m *model) isTree(lock string) bool { return slices.Contains(m.trees(), lock) }

func mRelated(trees []string, lock string) bool {
	return slices.ContainsFunc(trees, func(tree string) bool { return strings.HasPrefix(lock, tree) })
}

func mByRank(a, b *mClaim) int {
	return cmp.Or(cmp.Compare(a.rank.time, b.rank.time), cmp.Compare(a.rank.seq, b.rank.seq), cmp.Compare(a.seq, b.seq), cmp.Compare(a.lock, b.lock))
}

// blockers returns the claims on related locks that block c. A lock delay is a claim without a key.
func (m *model) blockers(c *mClaim) (all []*mClaim) {
	delay := func(lock string) {
		if b := m.block(lock); b != nil {
			all = append(all, &mClaim{lock: lock, deadline: b.until})
		}
	}
	add := func(claims []*mClaim, modes ...Mode) {
		for _, b := range claims {
			if slices.Contains(modes, b.mode) && mConflict(b, c) && (b.held || b.rank.before(c.rank)) {
				all = append(all, b)
			}
		}
	}
	for _, tree := range m.trees() {
		if mCovers(tree, c.lock) {
			delay(tree)
			add(append(m.holders(tree), m.waiters(tree)...), Exclusive, Shared)
		}
	}
	if !c.tree {
		return all
	}
	below := m.locks()
	for _, b := range m.blocks {
		below = append(below, b.lock)
	}
	slices.Sort(below)
	var holders, waiters []*mClaim
	for _, lock := range slices.Compact(below) {
		if mCovers(c.lock, lock) {
			delay(lock)
			holders, waiters = append(holders, m.holders(lock)...), append(waiters, m.waiters(lock)...)
		}
	}
	slices.SortFunc(waiters, mByRank)
	for _, claims := range [][]*mClaim{holders, waiters} {
		add(claims, Exclusive)
		add(claims, Shared)
	}
	return all
}

// blockedBy describes the first blocker of the first of claims that has one, or returns nil.
func (m *model) blockedBy(claims ...*mClaim) *Blocker {
	for _, c := range claims {
		if blockers := m.blockers(c); len(blockers) > 0 {
			b := blockers[0]
			d := &Blocker{Name: b.lock, Owner: m.effectiveOwner(b), Token: b.token, Queued: b.key != "" && !b.held}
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

// mayPass reports whether the newcomer gets a single lock ahead of all waiters.
func (m *model) mayPass(a *command.Acquire) bool {
	c := m.asNewcomer(a.GetName(), a)
	if c.session == "" || m.waitsForLock(c.session) || !m.eligible(c.lock, c.mode, a.GetSlots(), a.GetTake()) ||
		slices.ContainsFunc(m.blockers(c), func(b *mClaim) bool { return b.held || b.key == "" }) {
		return false
	}
	for _, tree := range m.trees() {
		for _, h := range m.claimsOf(c.session) {
			queue := m.waiters(tree)
			if mCovers(tree, c.lock) && (h.lock == tree && (h.mode == Exclusive || c.mode == Shared) ||
				mCovers(tree, h.lock) && len(queue) > 0 && mConflict(h, queue[0])) {
				return true
			}
		}
	}
	return false
}

// firstUnblocked returns the waiter of lowest rank that is the head of its queues and can be
// granted.
func (m *model) firstUnblocked() *mClaim {
	var eligible []*mClaim
	for _, c := range m.claims {
		if s := m.session(c.session); c.held || m.onTask(c) || s != nil && s.deadline <= m.now {
			continue
		}
		n := 0
		for _, x := range c.all() {
			if m.position(x) == 1 && m.canHaveOne(x) {
				n++
			}
		}
		if n >= cmp.Or(c.enough, len(c.all())) {
			eligible = append(eligible, c)
		}
	}
	if eligible == nil {
		return nil
	}
	return slices.MinFunc(eligible, mByRank)
}

func mValidTree(name string, w mLockSpec) bool {
	return !w.GetTree() || strings.HasSuffix(name, "/") && strings.Count(name, "/") <= 32 && w.GetSlots() == 0 && w.GetTake() < 2
}

// checkTrees checks that no two leases on related locks conflict.
func (m *model) checkTrees() error {
	for _, a := range m.claims {
		for _, b := range m.claims {
			if a.tree && a.held && b.held && mCovers(a.lock, b.lock) && mConflict(a, b) {
				return fmt.Errorf("the tree %q and %q below it have conflicting leases", a.lock, b.lock)
			}
		}
	}
	return nil
}
