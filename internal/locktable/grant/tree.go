package grant

import (
	"iter"
	"strings"
)

// A tree (subtree lock) covers every longer name that starts with its name. Two locks are related
// if one is a tree that covers the other. This file makes claims on related locks exclude each
// other:
//
//   - Looking up from a lock takes one map lookup per slash in its name. While there are no trees,
//     it takes a single comparison.
//   - Looking down from a tree uses its subtree index, which is built when the tree is created and
//     updated by every change below it.
//   - When a claim or delay ends, the waiters on related locks that it may have blocked are woken.
//     Waking too many is harmless: once the pending queues have been served, the eligible ones are
//     granted in rank order, so the outcome depends only on which waiters are eligible.
//
// Ancestors are not modelled as intention locks. With FIFO queues, one waiter for a file would then
// block the root's queue, and with it the whole tree.

// MaxTreeDepth is the maximum number of slashes in the name of a tree.
const MaxTreeDepth = 32

// Covers reports whether a tree with the name tree covers the lock name.
func Covers(tree, name string) bool { return len(name) > len(tree) && strings.HasPrefix(name, tree) }

// IsTree reports whether l is a subtree lock. That never changes while l exists.
func (l *Lock) IsTree() bool { return l.subtree() != nil }

func (l *Lock) subtree() *subtree {
	if l.extra == nil {
		return nil
	}
	return l.extra.below
}

// treesAbove yields the trees that cover name, shortest name first.
func (t *Table) treesAbove(name string) iter.Seq[*Lock] {
	return func(yield func(*Lock) bool) {
		for i, depth := 0, 0; len(t.trees) > 0 && i < len(name)-1 && depth < MaxTreeDepth; i++ {
			if name[i] != '/' {
				continue
			}
			depth++
			if tree := t.trees[name[:i+1]]; tree != nil && !yield(tree) {
				return
			}
		}
	}
}

// TreesAbove yields the trees that cover the lock, shortest name first.
func (t *Table) TreesAbove(lock *Lock) iter.Seq[*Lock] { return t.treesAbove(lock.name) }

// Covered reports whether a tree covers the lock name.
func (t *Table) Covered(name string) bool {
	for range t.treesAbove(name) {
		return true
	}
	return false
}

// Related reports whether the lock is a tree or is covered by one.
func (t *Table) Related(lock *Lock) bool {
	return lock.IsTree() || (!lock.isTask && t.Covered(lock.name))
}

// probe is an existing or prospective claim, as far as it matters to related locks.
type probe struct {
	name              string
	below             *subtree // nil unless the lock is a tree
	unindexed         bool     // the lock is a new tree that has no index yet
	mode              Mode
	session           *Session
	rank              Rank // only waiters before it can block; the zero Rank ignores all
	ignoreDelays      bool
	ignoreLeasesBelow bool
}

func probeOf(claim *Claim, rank Rank) probe {
	return probe{
		name:    claim.lock.name,
		below:   claim.lock.subtree(),
		mode:    claim.mode,
		session: claim.session,
		rank:    rank,
	}
}

func (t *Table) probeFor(want LockRequest, req *Request) probe {
	subject := probe{
		name:      want.Name,
		below:     want.below,
		unindexed: want.unindexed(),
		mode:      want.Mode,
		session:   req.Session,
		rank:      t.arrivalRank(req.HeadStart),
	}
	if want.Lock != nil {
		subject.below = want.Lock.subtree()
	}
	return subject
}

func modesConflict(a, b Mode) bool { return a == Exclusive || b == Exclusive }

func (p *probe) conflicts(claim *Claim) bool {
	return modesConflict(p.mode, claim.mode) && (p.session == nil || p.session != claim.session)
}

// Blocker is a claim on a related lock that blocks a request, or that lock's delay if Claim is nil.
// The zero value means that there is none.
type Blocker struct {
	Lock  *Lock
	Claim *Claim
}

// blockerSearch reports the blockers of a probe to yield, as an iterator does.
// Each method reports the blockers in one place, and returns false if yield has ended the search.
type blockerSearch struct {
	probe
	table *Table
	yield func(Blocker) bool
}

func (s *blockerSearch) delay(lock *Lock) bool {
	return lock.activeDelay() == nil || s.ignoreDelays || s.yield(Blocker{Lock: lock})
}

func (s *blockerSearch) claim(claim *Claim) bool {
	s.table.CountSteps(1)
	return !s.conflicts(claim) || s.yield(Blocker{claim.lock, claim})
}

func (s *blockerSearch) holders(lock *Lock) bool {
	for claim := lock.holders.head; claim != nil && modesConflict(s.mode, claim.mode); claim = claim.next {
		if !s.claim(claim) {
			return false
		}
	}
	return true
}

// above searches the covering trees, shortest name first.
func (s *blockerSearch) above() bool {
	for tree := range s.table.treesAbove(s.name) {
		if !s.delay(tree) || !s.holders(tree) {
			return false
		}

		for waiter := range tree.waitersAgainst(s.mode) {
			if !waiter.Rank().Before(s.rank) {
				break
			}
			if !s.claim(waiter) {
				return false
			}
		}
	}
	return true
}

// index searches the index of a tree: delays and leases by name, and then waiters by rank.
// Exclusive claims come before shared ones.
func (s *blockerSearch) index() {
	more := true
	if !s.ignoreDelays {
		s.below.delayed.Scan(func(_ string, lock *Lock) bool {
			more = s.delay(lock)
			return more
		})
	}

	for mode := Exclusive; more && mode <= Shared && modesConflict(s.mode, mode) && !s.ignoreLeasesBelow; mode++ {
		s.below.held[mode].Scan(func(_ string, lock *Lock) bool {
			more = s.holders(lock)
			return more
		})
	}

	for mode := Exclusive; more && mode <= Shared && modesConflict(s.mode, mode); mode++ {
		s.below.waiting[mode].Scan(func(entry rankedWaiter) bool {
			if !entry.rank.Before(s.rank) {
				return false
			}
			more = s.claim(entry.claim)
			return more
		})
	}
}

// scan searches the locks below a new tree in name order, so that a request that is rejected at its
// first blocker does not pay for an index. It gives up where IndexTrees would reject the request.
func (s *blockerSearch) scan() {
	var size coverage
	for lock := range s.table.locksBelow(s.name) {
		size.add(lock)
		if size.exceedsLimits() || !s.delay(lock) || !s.holders(lock) {
			return
		}

		for w := lock.waiters.head; w != nil && s.table.holdsBackTrees(lock) && w.Rank().Before(s.rank); w = w.next {
			if !s.claim(w) {
				return
			}
		}
	}
}

// eachBlocker calls yield for each blocker of subject until yield returns false, starting with
// those above it.
func (t *Table) eachBlocker(subject probe, yield func(Blocker) bool) {
	s := blockerSearch{subject, t, yield}
	more := s.above()
	switch {
	case !more:
	case subject.below != nil:
		s.index()
	case subject.unindexed:
		s.scan()
	}
}

func (t *Table) firstBlocker(subject probe) Blocker {
	if len(t.trees) == 0 && subject.below == nil && !subject.unindexed {
		return Blocker{}
	}

	var first Blocker
	t.eachBlocker(subject, func(blocker Blocker) bool {
		first = blocker
		return false
	})
	return first
}

// fewLeases is the number of leases below a tree that it is cheaper to visit than to count.
const fewLeases = 4

// blocked reports whether subject has a blocker. It runs for the first waiter of a tree whenever a
// claim below the tree ends, so it counts the leases of the waiter's own session instead of walking
// past them each time.
func (t *Table) blocked(subject probe) bool {
	if subject.below != nil && subject.session != nil &&
		subject.below.leases[Exclusive]+subject.below.leases[Shared] > fewLeases {
		own := t.leasesBelow(subject.session, subject.name)
		for mode := Exclusive; mode <= Shared && modesConflict(subject.mode, mode); mode++ {
			if subject.below.leases[mode] > own[mode].Len() {
				return true
			}
		}
		subject.ignoreLeasesBelow = true
	}
	return t.firstBlocker(subject).Lock != nil
}

// BlockerOf returns the first blocker of the waiter, which may have just left its queue.
func (t *Table) BlockerOf(waiter *Claim) Blocker {
	if waiter.lock.isTask {
		return Blocker{}
	}
	return t.firstBlocker(probeOf(waiter, waiter.Rank()))
}

// BlockerFor returns the first blocker of a new request.
func (t *Table) BlockerFor(want LockRequest, req *Request) Blocker {
	return t.firstBlocker(t.probeFor(want, req))
}

// BlockingClaims yields the leases and waiters on related locks that block a waiter or draft.
func (t *Table) BlockingClaims(waiter *Claim) iter.Seq[*Claim] {
	subject := probeOf(waiter, waiter.Rank())
	subject.ignoreDelays = true
	return func(yield func(*Claim) bool) {
		t.eachBlocker(subject, func(blocker Blocker) bool { return yield(blocker.Claim) })
	}
}

// Blocks reports whether blocker, which is waiting too, blocks waiter through a tree.
func (t *Table) Blocks(blocker, waiter *Claim) bool {
	subject := probeOf(waiter, waiter.Rank())
	above := blocker.lock.IsTree() && Covers(blocker.lock.name, waiter.lock.name)
	below := waiter.lock.IsTree() && Covers(waiter.lock.name, blocker.lock.name) && t.holdsBackTrees(blocker.lock)
	return (above || below) && subject.conflicts(blocker) && blocker.Rank().Before(subject.rank)
}

// conflictingLease returns a lease on a related lock that conflicts with the claim, or nil.
func (t *Table) conflictingLease(claim *Claim) *Claim {
	if len(t.trees) == 0 || claim.lock.isTask {
		return nil
	}
	subject := probeOf(claim, Rank{})
	subject.ignoreDelays = true
	return t.firstBlocker(subject).Claim
}

// wakeRelated is called when a claim on lock has ended. It wakes the waiters on related locks that
// the claim may have blocked. from is the rank of a waiter, and the zero Rank for a lease or delay.
func (t *Table) wakeRelated(lock *Lock, mode Mode, from Rank) {
	if len(t.trees) == 0 || lock.isTask || lock.activeDelay() != nil {
		return
	}

	for tree := range t.treesAbove(lock.name) {
		t.wake(tree.waiters.head)
	}
	if lock.IsTree() {
		t.wakeBelow(lock, Exclusive, from)
		if mode == Exclusive {
			t.wakeBelow(lock, Shared, from)
		}
	}
}

// wakeBelow wakes the waiters in one mode below tree, from the rank from up to the first claim on
// tree that still blocks them. That claim does not block its own session.
func (t *Table) wakeBelow(tree *Lock, mode Mode, from Rank) {
	// barrier is that claim: a conflicting holder, which blocks all these waiters, or else the
	// first conflicting waiter, which blocks those that rank after it.
	barrier := tree.holders.head
	if barrier == nil || !modesConflict(barrier.mode, mode) {
		barrier = t.firstWaiterAgainst(tree, mode, 0)
		tree.subtree().waiting[mode].Ascend(rankedWaiter{rank: from}, func(entry rankedWaiter) bool {
			if barrier != nil && barrier.Rank().Before(entry.rank) {
				return false
			}
			t.CountSteps(1)
			t.wake(entry.claim)
			return true
		})
	}

	if barrier == nil || barrier.session == nil {
		return
	}

	// The waiters of the barrier's own session may be eligible, whatever their rank. Its waiters for
	// tasks must not be woken: grantWoken would grant them regardless of the task's own rules.
	for claim := barrier.session.oldestWaiter; claim != nil; claim = claim.extra.sessionNext {
		if claim.WaitsForLock() && Covers(tree.name, claim.lock.name) {
			t.wake(claim)
		}
	}
}

// wake makes the waiter a candidate for grantWoken if it is the head of its queue. The waiter may
// be nil.
func (t *Table) wake(waiter *Claim) {
	if waiter != nil && waiter == waiter.lock.waiters.head {
		t.woken.Set(rankedWaiterOf(waiter))
	}
}

// grantWoken grants the woken waiter of lowest rank that is eligible, and reports whether there was
// one. It does not skip expired sessions; when they end, their queues are served anyway.
func (t *Table) grantWoken() bool {
	for t.woken.Len() > 0 {
		entry, _ := t.woken.PopMin()
		waiter := entry.claim
		isHead := func(member *Claim) bool { return member == member.lock.waiters.head }
		if isHead(waiter) && waiter.alive(t.now) && t.eligibleIf(waiter, isHead) {
			t.markAllPending(waiter)
			t.grantWaiter(waiter)
			return true
		}
	}
	return false
}
